package buildkite

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// lockedStep is a step with a concurrency group.
type lockedStep struct {
	step
	lock  plan.Lock
	work  plan.Work
	eager bool
}

func (s lockedStep) toPlanJob() plan.Job {
	return plan.Job{At: s.At, Title: s.title(), Work: s.work}
}

// Read adds the steps of pipelines to the plan.
func Read(p *plan.Plan, files []plan.File) error {
	for _, f := range files {
		docs, err := yamltree.Parse(f)
		if err != nil {
			return err
		}
		if len(docs) == 0 {
			p.Notef(plan.Position{File: f.Name, Line: 1}, "not converted: the file is empty")
		}
		for _, doc := range docs {
			steps := cmp.Or(doc.Get("steps"), doc)
			if !steps.IsList() {
				p.Notef(doc.At, "not converted: the file is not a pipeline with `steps`")
				continue
			}
			all := readPipeline(p, steps)
			noteUnreadLocks(p, steps, all)
			if err := addLockedSteps(p, all, doc); err != nil {
				return err
			}
		}
	}
	return nil
}

func addLockedSteps(p *plan.Plan, all pipeline, root *yamltree.Node) error {
	var names []string
	groups := map[string][]lockedStep{}
	for _, s := range all.steps {
		l, err := readStepLock(p, s, cmp.Or(s.Get("priority"), root.Get("priority")))
		if err != nil {
			return err
		}
		if l == nil {
			continue
		}
		l.work = s.readWork(root.Get("agents"))
		name := l.lock.Wants[0].Parts[0].Source
		if groups[name] == nil {
			names = append(names, name)
		}
		groups[name] = append(groups[name], *l)
	}
	for _, name := range names {
		addConcurrencyGroup(p, all, groups[name])
	}
	return nil
}

// readStepLock returns the step with its lock, or nil if it has none.
func readStepLock(p *plan.Plan, s step, priority *yamltree.Node) (*lockedStep, error) {
	setting := s.Get("concurrency")
	group := cmp.Or(setting.Get("group"), s.Get("concurrency_group"))
	method := cmp.Or(setting.Get("method"), s.Get("concurrency_method"))
	switch {
	case !group.Exists():
		if stray := cmp.Or(setting, method); stray.Exists() {
			p.Notef(stray.At, "not converted: %s has no group", stray.Key)
		}
		return nil, nil
	case s.Get("trigger").Exists():
		p.LeaveOutLockf(group.At, "a trigger step has no command to wrap")
		return nil, nil
	case method.Exists() && method.Text() != "ordered" && method.Text() != "eager":
		return nil, method.At.Errorf("%s %.40q: must be ordered or eager", method.Key, method.Text())
	}
	name, err := group.Name()
	if err != nil {
		return nil, err
	}
	w := plan.Want{Type: "group", Parts: []plan.Value{parseValue(name)}, At: group.At, Setting: "concurrency group"}
	if w.Capacity, err = readCapacity(p, setting, group); err != nil || w.Capacity == 0 {
		return nil, err
	}
	out := &lockedStep{step: s, lock: plan.Lock{Wants: []plan.Want{w}, Mode: readMode(p, setting, w.Capacity)}, eager: method.Text() == "eager"}
	switch n, ok := priority.Int(); {
	case !out.eager || !priority.Exists(): // an ordered group ignores priorities
	case ok:
		out.lock.Priority = p.Priority(priority.At, n)
	default:
		p.Notef(priority.At, "not converted: the priority %.40q is only known in a build", priority.Text())
	}
	return out, nil
}

// readCapacity returns the limit of a step, or 0 if it has none.
func readCapacity(p *plan.Plan, setting, group *yamltree.Node) (int, error) {
	limit := setting
	if setting.IsMap() {
		limit = setting.Get("limit")
	}
	n, ok := limit.Int()
	switch {
	case !limit.Exists():
		p.Notef(group.At, "the step has a group but no limit, so 1 is assumed")
		return 1, nil
	case !ok && !parseValue(limit.Text()).IsLiteral():
		p.Notef(limit.At, "the limit %.40q is only known in a build, so 1 is assumed; set `capacity` in the rule", limit.Text())
		return 1, nil
	case !ok || n < 0 || n > policy.MaxCapacity:
		return 0, limit.At.Errorf("%s %.40q: must be a whole number from 0 to %d", limit.Key, limit.Text(), policy.MaxCapacity)
	case n == 0:
		p.Notef(limit.At, "not converted: a limit of 0 is taken for no limit")
	}
	return n, nil
}

func readMode(p *plan.Plan, setting *yamltree.Node, capacity int) lease.Mode {
	for _, key := range setting.UnknownKeys([]string{"limit", "group", "method", "cancel_in_progress"}) {
		p.Notef(setting.Get(key).At, "not converted: concurrency has the unknown key %.40q", key)
	}
	cancel := setting.Get("cancel_in_progress")
	switch on, ok := cancel.Bool(); {
	case !ok:
		p.Notef(cancel.At, "not converted: cancel_in_progress %.40q is neither true nor false, so the job waits", cancel.Text())
	case on && capacity > 1:
		p.Notef(cancel.At, "not converted: cancel-previous would stop all %d jobs even if a slot is free, so the job waits", capacity)
	case on:
		p.Notef(cancel.At, "the line cancels only jobs of its own pipeline that have cancel_in_progress too, and waits for others; build numbers do not order different pipelines")
		return lease.ModeCancelPrevious
	}
	return lease.ModeQueue
}

// addConcurrencyGroup adds the steps of one pipeline that share a group.
func addConcurrencyGroup(p *plan.Plan, all pipeline, steps []lockedStep) {
	at := steps[0].lock.Wants[0].At
	ordered := slices.ContainsFunc(steps, func(s lockedStep) bool { return !s.eager })
	if ordered {
		p.Notef(at, "Buildkite serves this group in the order in which builds were created; Forgeyard serves jobs in the order in which they ask")
	}
	if len(steps) > 1 && isConcurrencyGate(all, steps) {
		addConcurrencyGate(p, steps)
		return
	}
	if len(steps) > 1 && ordered {
		p.Notef(at, "%d steps share this group, and are not converted as a gate: jobs of another build can run between them", len(steps))
	}
	for _, s := range steps {
		j := s.toPlanJob()
		j.Locks = s.lock.SplitByPipeline(plan.Variable("BUILDKITE_PIPELINE_ID"))
		p.Add(j)
	}
}

// isConcurrencyGate reports whether the steps run one after the other in an ordered group with a
// limit of 1. A step after a block or input step joins its group only when that is unblocked.
func isConcurrencyGate(all pipeline, steps []lockedStep) bool {
	for i, s := range steps {
		repeats := s.Get("parallelism").Exists() || s.Get("matrix").Exists()
		if s.eager || repeats || s.prompts != steps[0].prompts || s.lock.Wants[0].Capacity > 1 || s.lock.Mode != lease.ModeQueue || i > 0 && !all.runsAfter(s.step, steps[i-1].step) {
			return false
		}
	}
	return true
}

func addConcurrencyGate(p *plan.Plan, steps []lockedStep) {
	var members []plan.Member
	for i, s := range steps {
		optional := s.skipConditionKey() != steps[0].skipConditionKey() || s.Get("soft_fail").Exists() || s.Get("allow_dependency_failure").Exists()
		m := plan.Member{Job: s.toPlanJob(), ID: strconv.Itoa(i), Optional: optional}
		if s.Get("allow_dependency_failure").Exists() {
			m.FailureGuard = "in place of `allow_dependency_failure`, set `allow_failure` for each of its other dependencies"
		}
		if i > 0 {
			m.Needs = []string{members[i-1].ID}
		}
		members = append(members, m)
	}
	p.AddSpan(plan.Span{
		At:      steps[0].lock.Wants[0].At,
		Title:   "the gate",
		Locks:   []plan.Lock{steps[0].lock},
		Lineage: plan.Value{Word: `"buildkite-$BUILDKITE_BUILD_ID"`},
		First:   "a new step on which " + steps[0].title() + " depends",
		Last:    "a new step that depends on " + steps[len(steps)-1].title() + ", with `allow_dependency_failure: true`",
	}, members)
}

// parseValue splits a name at $NAME, ${...} and {{matrix}}. $$ and \$ are escapes for $.
func parseValue(text string) plan.Value {
	escaped := false
	v := plan.SplitAtExpressions(text, func(rest string) int {
		was := escaped
		escaped = !was && (strings.HasPrefix(rest, "$$") || strings.HasPrefix(rest, `\$`))
		switch {
		case was || escaped:
			return 0
		case strings.HasPrefix(rest, "${"):
			return bracesLength(rest)
		case rest[0] == '$' && plan.WordLength(rest[1:]) > 0 && (rest[1] < '0' || rest[1] > '9'):
			return 1 + plan.WordLength(rest[1:])
		}
		return plan.EnclosedLength(rest, "{{", "}}")
	})
	for i, piece := range v.Pieces {
		v.Pieces[i] = strings.NewReplacer("$$", "$", `\$`, "$").Replace(piece)
	}
	return v
}

// bracesLength returns the length of a ${...} that may have others in it.
func bracesLength(text string) int {
	depth := 0
	for i, c := range text {
		switch c {
		case '{':
			depth++
		case '}':
			depth--
			if depth == 0 {
				return i + 1
			}
		}
	}
	return len(text)
}

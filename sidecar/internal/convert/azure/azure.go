package azure

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// Read adds the jobs of pipelines to the plan. locked has patterns of the environments that have the
// check "Exclusive lock". Without any, the environments of stages with a lockBehavior count as locked.
func Read(p *plan.Plan, files []plan.File, locked []string) error {
	r := reader{plan: p, lockedPatterns: map[string]bool{}, locksInferred: len(locked) == 0, read: map[*yamltree.Node]bool{}, usedBehaviors: map[*yamltree.Node]bool{}}
	var all []*sourceFile
	for _, f := range files {
		docs, err := yamltree.Parse(f)
		if err != nil {
			return err
		}
		if len(docs) != 1 || cmp.Or(docs[0].Get("stages"), docs[0].Get("jobs"), docs[0].Get("steps"), docs[0].Get("extends")) == nil {
			p.Notef(plan.Position{File: f.Name, Line: 1}, "not converted: the file is not one pipeline with `stages`, `jobs` or `steps`")
			continue
		}
		all = append(all, &sourceFile{root: docs[0]})
	}
	r.resolveTemplates(all)
	var stages []stage
	for _, f := range all {
		own := r.readStages(f)
		if f.root.Get("lockBehavior").Exists() || slices.ContainsFunc(own, func(s stage) bool { return s.behavior != nil }) {
			r.noteVariableGroups(f.root)
		}
		stages = append(stages, own...)
		r.noteUnreadSettings(f.root)
	}
	return r.addStages(stages, locked)
}

func (r reader) addStages(stages []stage, locked []string) error {
	for _, name := range locked {
		r.lockedPatterns[strings.ToLower(name)] = true
		matches := func(n *yamltree.Node) bool {
			return len(n.Text()) <= plan.MaxName && scope.Overlap(toWildcardPattern(parseEnvironmentName(n.Text())), strings.ToLower(name))
		}
		if len(stages) > 0 && !slices.ContainsFunc(stages, func(s stage) bool { return slices.ContainsFunc(s.environments, matches) }) {
			r.plan.Notef(stages[0].at, "--locked-environment %.100q matches no environment of the files; check its spelling", name)
		}
	}
	if r.locksInferred {
		r.inferLockedEnvironments(stages)
	}
	for _, s := range stages {
		if err := r.addStage(s); err != nil {
			return err
		}
	}
	for n := range r.read {
		if n.Key == "lockBehavior" && !r.usedBehaviors[n] {
			r.plan.LeaveOutLockf(n.At, "lockBehavior, because no job was found that it locks")
		}
	}
	return nil
}

type reader struct {
	plan           *plan.Plan
	lockedPatterns map[string]bool // patterns of environments
	locksInferred  bool
	read           map[*yamltree.Node]bool // each job and lockBehavior that was found at its usual place
	usedBehaviors  map[*yamltree.Node]bool
}

func (r reader) inferLockedEnvironments(stages []stage) {
	for _, s := range stages {
		for _, n := range s.environments {
			if s.behavior != nil && len(r.lockedPatterns) <= plan.MaxRules && len(n.Text()) <= plan.MaxName {
				r.lockedPatterns[toWildcardPattern(parseEnvironmentName(n.Text()))] = true
			}
		}
	}
}

func (r reader) isEnvironmentLocked(v plan.Value) bool {
	own := toWildcardPattern(v)
	if r.lockedPatterns[own] {
		return true
	}
	for other := range r.lockedPatterns {
		if scope.Overlap(own, other) {
			return true
		}
	}
	return false
}

func (r reader) addStage(s stage) error {
	mode, err := r.parseLockBehavior(s.behavior)
	if err != nil {
		return err
	}
	shared := plan.Lock{Mode: mode}
	if shared.Wants, err = r.lockedEnvironmentScopes(s); err != nil {
		return err
	}
	var locks []plan.Lock
	if s.ownBehavior != nil && s.name.Exists() {
		if locks, err = r.buildStageLocks(s, &shared); err != nil {
			return err
		}
	}
	if len(shared.Wants) > 0 {
		locks = append(locks, shared.SplitByPipeline(plan.Variable("SYSTEM_DEFINITIONID"), plan.Variable("SYSTEM_STAGENAME"))...)
	}
	if len(locks) == 0 || len(s.members) == 0 {
		return nil
	}
	r.noteLockedStage(s, shared)
	title := strings.TrimSpace(fmt.Sprintf("the stage %.100s", s.name.Text()))
	r.plan.AddSpan(plan.Span{
		At:      s.at,
		Title:   title,
		Locks:   locks,
		Lineage: plan.Value{Word: `"azure-$BUILD_BUILDID-$SYSTEM_STAGENAME"`},
		First:   "a new job on which all jobs of " + title + " depend",
		Last:    "a new job that depends on all jobs of " + title + ", with `condition: always()`",
	}, s.members)
	return nil
}

// noteLockedStage records that the lockBehavior of a stage is used, and notes how its lines differ.
func (r reader) noteLockedStage(s stage, shared plan.Lock) {
	r.usedBehaviors[s.behavior] = true
	for _, behavior := range s.inherited {
		r.usedBehaviors[behavior] = r.usedBehaviors[behavior] || s.ownBehavior == nil
	}
	if s.behavior == nil {
		r.plan.Notef(s.at, "the files have no lockBehavior for this stage, so runLatest is assumed, as Azure does unless the including pipeline sets one")
	}
	if shared.Mode == lease.ModeLatest && len(shared.Wants) > 0 {
		r.plan.Notef(s.at, "runLatest replaces only runs of the same pipeline and stage, and none that already waits for another pipeline")
	}
	if s.partial {
		r.plan.Notef(s.at, "a template has or changes jobs of this stage, and the lines of each file lock only its own jobs; if two files lock one environment, use the lines of the outer one")
	}
	for _, key := range s.unknownKeys {
		r.plan.Notef(s.at, "not converted: the key %.60q of a stage with a lock", key)
	}
}

func (r reader) parseLockBehavior(behavior *yamltree.Node) (lease.Mode, error) {
	switch text := behavior.Text(); {
	case isRunLatest(behavior):
		return lease.ModeLatest, nil
	case strings.EqualFold(text, "sequential"):
	case !parseValue(text).IsLiteral():
		r.plan.Notef(behavior.At, "lockBehavior %.60q is only known in a run, so sequential is assumed", text)
	default:
		return "", behavior.At.Errorf("lockBehavior %.40q: must be sequential or runLatest", text)
	}
	return lease.ModeQueue, nil
}

// lockedEnvironmentScopes returns a scope for each locked environment of a stage.
func (r reader) lockedEnvironmentScopes(s stage) ([]plan.Want, error) {
	var out []plan.Want
	for _, n := range s.environments {
		text, err := n.Name()
		if err != nil {
			return nil, err
		}
		v := parseEnvironmentName(text)
		if strings.Contains(text, "$[") {
			r.plan.Notef(n.At, "Azure does not evaluate $[ ] in the variables of a step; put the expression into a variable of the job")
		}
		switch {
		case !r.isEnvironmentLocked(v):
			if r.locksInferred {
				r.plan.Notef(n.At, "not converted: the file does not say whether the environment has an exclusive lock; if it has, name it in --locked-environment")
			}
			continue
		case r.locksInferred:
			r.plan.Notef(n.At, "the environment is assumed to have an exclusive lock, because of a lockBehavior; --locked-environment names those that have one")
		case !v.IsLiteral():
			r.plan.Notef(n.At, "the name of the environment is only known in a run, so it is locked whatever its name is")
		}
		if !slices.ContainsFunc(out, func(w plan.Want) bool { return strings.EqualFold(w.Parts[1].Source, v.Source) }) {
			name := plan.Name{Type: "environment", Parts: []plan.Value{plan.Variable("SYSTEM_TEAMPROJECT"), v}}
			out = append(out, plan.Want{Name: name, At: n.At, Setting: "exclusive lock of the environment"})
		}
		if len(out) >= lease.MaxScopes-1 {
			return nil, n.At.Errorf("the stage locks too many environments: must be fewer than %d", lease.MaxScopes-1)
		}
	}
	return out, nil
}

// buildStageLocks adds the lock of the stage itself to shared, or returns the locks that go around it.
// With runLatest, the runs of one branch replace each other, and the branches then take turns.
func (r reader) buildStageLocks(s stage, shared *plan.Lock) ([]plan.Lock, error) {
	text, err := s.name.Name()
	if err != nil {
		return nil, err
	}
	parts := []plan.Value{plan.Variable("SYSTEM_TEAMPROJECT"), plan.Variable("SYSTEM_DEFINITIONID"), parseValue(text)}
	own := plan.Want{Type: "stage", Parts: parts, At: s.ownBehavior.At, Setting: "lockBehavior of the stage"}
	if shared.Mode == lease.ModeQueue || len(shared.Wants) > 0 { // the environment replaces runs of all branches
		shared.Wants = append(shared.Wants, own)
		return nil, nil
	}
	r.plan.Notef(s.ownBehavior.At, "a run that already waits for the run of another branch is not replaced by a newer run of its own branch")
	branch := own
	branch.Name = plan.Name{Type: plan.BranchType, Parts: append(parts, plan.Variable("BUILD_SOURCEBRANCH"))}
	return []plan.Lock{{Wants: []plan.Want{branch}, Mode: lease.ModeLatest}, {Wants: []plan.Want{own}, Mode: lease.ModeQueue}}, nil
}

// parseValue splits a name at ${{ template }}, $(macro) and $[ runtime ] expressions.
func parseValue(text string) plan.Value { return plan.SplitAtExpressions(text, expressionLength) }

func expressionLength(text string) int {
	return cmp.Or(plan.TemplateLength(text), plan.EnclosedLength(text, "$(", ")"), plan.EnclosedLength(text, "$[", "]"))
}

// parseEnvironmentName returns the name of an environment without the resource that may follow after a dot.
func parseEnvironmentName(text string) plan.Value {
	for i := 0; i < len(text); i += max(1, expressionLength(text[i:])) {
		if text[i] == '.' {
			return parseValue(text[:i])
		}
	}
	return parseValue(text)
}

func toWildcardPattern(v plan.Value) string { return strings.ToLower(strings.Join(v.Pieces, "*")) }

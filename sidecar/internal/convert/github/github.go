package github

import (
	"fmt"
	"regexp"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/plan"
	"github.com/forgeyard/concurrency/sidecar/internal/convert/yamltree"
)

// maxQueue is the number of runs that wait with `queue: max`.
const maxQueue = 100

// triggeringRunID is the ordinal of a run that the end of another run may have started. Its own id would let the
// commit with the slowest tests win. Both are ids of runs, so workflows with other triggers can share the group.
const triggeringRunID = "${{ github.event.workflow_run.id || github.run_id }}"

// failureStatusFunction matches what makes an `if` drop its default, that all needed jobs have succeeded.
var failureStatusFunction = regexp.MustCompile(`(?i)\b(always|failure|cancelled)\s*\(|!\s*success\s*\(`)

// Read adds the jobs of workflows to the plan.
func Read(p *plan.Plan, files []plan.File) error {
	for _, f := range files {
		docs, err := yamltree.Parse(f)
		if err != nil {
			return err
		}
		if len(docs) != 1 || len(docs[0].Get("jobs").Entries()) == 0 {
			p.Notef(plan.Position{File: f.Name, Line: 1}, "not converted: the file is not one workflow with `jobs`")
			continue
		}
		if err := readWorkflow(p, docs[0]); err != nil {
			return err
		}
	}
	return nil
}

func readWorkflow(p *plan.Plan, workflow *yamltree.Node) error {
	setting := workflow.Get("concurrency")
	whole, err := readConcurrencyLock(p, workflow, setting)
	if err != nil {
		return err
	}
	var members []plan.Member
	for _, job := range workflow.Get("jobs").Entries() {
		m, err := readJob(p, workflow, job)
		if err != nil {
			return err
		}
		if canCancelHolder(whole) {
			m.Stop = newJobCancelLock(whole[0], job.Key, m.Repeats)
		}
		members = append(members, m)
	}
	if whole == nil {
		for _, m := range members {
			p.Add(m.Job)
		}
		return nil
	}
	needsLineage := len(members) > 1 || members[0].Repeats || members[0].Opaque
	if needsLineage && hasTrigger(workflow, "workflow_call") {
		p.Notef(setting.At, "if one run calls this workflow twice with the same group, add an input to --lineage; calls with one lineage count as one pipeline")
	}
	p.AddSpan(newRunSpan(setting.At, "the workflow", whole, "a new job that all other jobs need", "a new job that needs all other jobs, with `if: always()`"), members)
	return nil
}

func hasTrigger(workflow *yamltree.Node, event string) bool {
	on := workflow.Get("on")
	return on.Get(event) != nil || slices.Contains(on.Texts(), event)
}

func readJob(p *plan.Plan, workflow, job *yamltree.Node) (plan.Member, error) {
	m := plan.Member{
		At: job.At, Title: fmt.Sprintf("job %.100s", job.Key), Work: readWork(workflow, job),
		ID:       job.Key,
		Needs:    job.Get("needs").Texts(),
		Repeats:  job.Get("strategy").Exists(),
		Optional: job.Get("if").Exists() || job.Get("continue-on-error").Exists(),
		Opaque:   job.Get("uses").Exists(),
	}
	if failureStatusFunction.MatchString(job.Get("if").Text()) {
		m.FailureGuard = "let it need that job, and add `needs.THAT_JOB.result == 'success'` to its `if`"
	}
	if limit := job.Get("strategy", "max-parallel"); limit.Exists() {
		p.Notef(limit.At, "not converted: max-parallel limits the jobs of one run; leave it in the file")
	}
	setting := job.Get("concurrency")
	own, err := readConcurrencyLock(p, workflow, setting)
	switch {
	case own == nil:
	case !m.Opaque:
		m.Locks = own
		if group := own[0].Wants[0].Parts[1].Source; m.Repeats && !matrixReference.MatchString(group) {
			p.Notef(setting.At, "the entries of the matrix share the group; they have one --ordinal, so those that wait do not replace each other")
		}
	case m.Repeats:
		p.LeaveOutLockf(setting.At, "%s calls a workflow for each entry of a matrix; move `concurrency` into that workflow, and convert it", m.Title)
	default:
		called := m
		if canCancelHolder(own) {
			called.Stop = &own[0]
		}
		s := newRunSpan(setting.At, m.Title, own, "a new job that "+m.Title+" needs, with the same `needs` and `if`", "a new job that needs "+m.Title+" and all that it needs, with `if: always()`")
		s.Lineage.Word = fmt.Sprintf(`"github-$GITHUB_RUN_ID-%d"`, job.At.Line) // two calls of one run exclude each other
		p.AddSpan(s, []plan.Member{called})
	}
	return m, err
}

func newRunSpan(at plan.Position, title string, locks []plan.Lock, first, last string) plan.Span {
	return plan.Span{At: at, Title: title, Locks: locks, Lineage: plan.Value{Word: `"github-$GITHUB_RUN_ID"`}, First: first, Last: last}
}

// canCancelHolder reports whether a newer run can stop the holder.
func canCancelHolder(locks []plan.Lock) bool {
	return len(locks) > 0 && (locks[0].Mode == lease.ModeCancelPrevious || locks[0].ModeFrom != "")
}

// newJobCancelLock returns a lock that only the same job of other runs in the group asks for.
func newJobCancelLock(group plan.Lock, job string, matrix bool) *plan.Lock {
	w := group.Wants[0]
	w.Name = plan.Name{Type: "job", Parts: []plan.Value{w.Parts[0], w.Parts[1], plan.Literal(job)}}
	w.Setting = "cancel-in-progress"
	if matrix {
		w.Parts = append(w.Parts, parseValue("${{ strategy.job-index }}"))
	}
	group.Wants = []plan.Want{w}
	return &group
}

// readConcurrencyLock returns the lock of a `concurrency`, or nil if there is none.
func readConcurrencyLock(p *plan.Plan, workflow, setting *yamltree.Node) ([]plan.Lock, error) {
	if !setting.Exists() {
		return nil, nil
	}
	group := setting
	if setting.IsMap() {
		group = setting.Get("group")
		if group == nil {
			return nil, setting.At.Errorf("concurrency: must have a group")
		}
	}
	name, err := group.Name()
	if err != nil {
		return nil, err
	}
	for _, key := range setting.UnknownKeys([]string{"group", "cancel-in-progress", "queue"}) {
		p.Notef(setting.Get(key).At, "not converted: concurrency has the unknown key %.40q", key)
	}
	if property := stepOnlyProperty.FindString(name); property != "" {
		p.Notef(group.At, "%s has another value in a step than in `concurrency`, so the line gets another group", property)
	}
	l := plan.Lock{Wants: []plan.Want{{
		Type: "group", Parts: []plan.Value{plan.Variable("GITHUB_REPOSITORY"), parseValue(name)},
		At:      setting.At,
		Setting: "concurrency",
	}}}
	// A called workflow has the event of its caller, which can be workflow_run.
	if hasTrigger(workflow, "workflow_run") || hasTrigger(workflow, "workflow_call") {
		l.Ordinal = parseValue(triggeringRunID)
	}
	if err := setLockMode(&l, setting.Get("queue"), setting.Get("cancel-in-progress")); err != nil {
		return nil, err
	}
	return []plan.Lock{l}, nil
}

// setLockMode sets the mode of a lock. If a key has an expression, GitHub chooses the mode in each run.
func setLockMode(l *plan.Lock, queue, cancel *yamltree.Node) error {
	waiting := "'" + string(lease.ModeLatest) + "'"
	queueFrom, cancelFrom := unwrapExpression(queue), unwrapExpression(cancel)
	switch {
	case queueFrom != "":
		waiting = fmt.Sprintf("(%s) == 'max' && '%s' || %s", queueFrom, lease.ModeQueue, waiting)
		l.ModeFrom, l.Wants[0].QueueLimit = "${{ "+waiting+" }}", maxQueue
	case queue.Text() == "max":
		waiting = "'" + string(lease.ModeQueue) + "'"
		l.Mode, l.Wants[0].QueueLimit = lease.ModeQueue, maxQueue
	case queue.Text() == "single" || !queue.Exists():
		l.Mode = lease.ModeLatest
	default:
		return queue.At.Errorf("queue %.40q: must be single, max or one expression", queue.Text())
	}
	on, ok := cancel.Bool()
	switch {
	case cancelFrom != "":
		l.Mode, l.ModeFrom = "", fmt.Sprintf("${{ (%s) && '%s' || %s }}", cancelFrom, lease.ModeCancelPrevious, waiting)
	case !ok:
		return cancel.At.Errorf("cancel-in-progress %.40q: must be true, false or one expression", cancel.Text())
	case on && l.Mode == lease.ModeQueue:
		return cancel.At.Errorf("cancel-in-progress: must be false with `queue: max`")
	case on:
		l.Mode, l.ModeFrom = lease.ModeCancelPrevious, ""
	}
	return nil
}

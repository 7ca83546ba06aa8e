package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
)

// hookSpreadsIn is how long every replica may take to learn of a declared hook.
const hookSpreadsIn = 10 * time.Second

// hooks is what the judge knows of the reset hooks of the nodes.
type hooks struct {
	missingOn  map[string]bool          // by node
	declaredAt map[string]time.Duration // by node
}

// NoteHooks notes the registration of a node: whether it has a reset hook, and has declared it.
func (j *Judge) NoteHooks(node string, hasHook, isDeclared bool) {
	h := &j.hooks
	if h.missingOn == nil {
		h.missingOn, h.declaredAt = map[string]bool{}, map[string]time.Duration{}
	}
	h.missingOn[node] = !hasHook
	if _, isKnown := h.declaredAt[node]; isDeclared && !isKnown {
		h.declaredAt[node] = j.now()
	}
}

// forgetAllHooks follows a data loss, until the nodes register again. Without a hook no reset is due.
func (j *Judge) forgetAllHooks() {
	clear(j.hooks.declaredAt)
	for _, site := range j.listJudges() {
		for _, of := range site.scopes {
			of.traces = slices.DeleteFunc(of.traces, func(t trace) bool { return t.awaitsHook })
		}
	}
}

// knowsHook reports whether every replica has to know that the devices have a hook.
func (j *Judge) knowsHook() bool {
	for _, at := range j.hooks.declaredAt {
		if at+hookSpreadsIn <= j.now() {
			return true
		}
	}
	return false
}

func (j *Judge) countResets(lines []lease.Audit) {
	for _, a := range lines {
		switch a.Action {
		case lease.ActionResetDue:
			j.notes.Count(story.ResetWasDue)
		case lease.ActionResetFailed:
			j.notes.Count(story.ResetRetried)
		}
	}
}

// isKeptFor reports whether g is the keep that follows the lease under t, or the job that continues that keep.
func (t trace) isKeptFor(g *Grant, endedWith []lease.Lease) bool {
	isContinued := func(l lease.Lease) bool { return l.EndReason == lease.Continued }
	followsKeep := g.lease.IsKeep() || slices.ContainsFunc(endedWith, isContinued)
	return followsKeep && containsLease(endedWith, t.under.lease.ID) && lease.PartOf(g.lease.Lineage, t.under.lease.Lineage)
}

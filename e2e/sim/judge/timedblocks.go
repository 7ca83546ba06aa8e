package judge

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
)

// With the policy reopen_after, an operator answers for remote work after that time. The judge decides which
// work that covers by the true time and the commits. It reads none of the marks that the authority stores.

// remoteWork is what the judge knows of the raw connections and the command of a grant.
type remoteWork struct {
	effects    []string
	stoppedAt  time.Duration // when the report of its node was committed; zero: not yet
	needsCheck bool          // a data loss, a quarantine or a claim has come since the work began

	commands      []func() bool // each reports whether a command still runs
	hasSent       bool          // or has bypassed its sidecar
	isIdle        bool          // its node can prove that it has not
	isInterrupted bool          // and may have started remote work
	timeBeginsAt  time.Duration // the time after that interruption begins no earlier

	isJob      bool // and no controller
	isRun      bool // the job is one of `forgeyard run`
	wasClaimed bool // a check or an operator has claimed the scope since the grant
	wasChecked bool // and has checked the provider
}

// isRunning reports whether a command still runs.
func (w remoteWork) isRunning() bool {
	return slices.ContainsFunc(w.commands, func(isRunning func() bool) bool { return isRunning() })
}

// BeganCommand is Began for a command.
func (g *Grant) BeganCommand(effect string, isRunning func() bool) {
	g.BeganRemoteWork(effect)
	g.remote.commands = append(g.remote.commands, isRunning)
}

// BeganRemoteWork is Began for a raw connection.
func (g *Grant) BeganRemoteWork(effect string) {
	g.Began(effect)
	g.remote.effects = append(g.remote.effects, effect)
}

// NoteLostRecord notes that the disk has lost the intent of a raw connection. The shared intent names its address, so
// a check of that one is a check of the connection. Without that evidence the connection stays unchecked.
func (g *Grant) NoteLostRecord(connection, sharedIntent string) {
	if i := slices.Index(g.ledger.traces, trace{under: g, effect: connection}); i >= 0 {
		g.ledger.traces[i].effect = sharedIntent
		g.remote.effects = append(g.remote.effects, sharedIntent)
	}
}

// noteStop notes the first report of the node that nothing runs under g any more.
func (g *Grant) noteStop() {
	if g.lease.Accounted && g.remote.stoppedAt == 0 {
		g.remote.stoppedAt = g.judge.now()
	}
}

// cancelTimes notes that only a check can reopen a scope over what the chosen grants have left.
func (of *ledger) cancelTimes(isChosen func(*Grant) bool) {
	for _, t := range of.traces {
		if isChosen(t.under) {
			t.under.remote.needsCheck = true
		}
	}
}

// noteClaim follows the grant to a check or to an operator.
func (of *ledger) noteClaim() {
	of.cancelTimes(func(g *Grant) bool { return g.ended })
	for _, g := range of.all {
		g.remote.wasClaimed = true
	}
}

// applyReopenAfter takes the new record of a scope, before its ledger does. If the scope opens, it drops the
// traces whose time is over. The next grant judges the others.
func (j *Judge) applyReopenAfter(r lease.Record) {
	of := j.ledgerOf(r.Scope)
	if r.Forgotten || r.State == lease.Quarantined {
		of.cancelTimes(func(*Grant) bool { return true })
	}
	opens := of.state == lease.Blocked && r.State == lease.Open
	if !opens || of.policy.ReopenAfter == 0 || of.policy.OnlyOperatorsReopen {
		return
	}
	before := len(of.traces)
	of.traces = slices.DeleteFunc(of.traces, j.isTimeOver)
	if len(of.traces) < before {
		j.notes.Count(story.TimeReopened)
	}
}

func (j *Judge) isTimeOver(t trace) bool {
	work := t.under.remote
	policy := t.under.ledger.policy
	if policy.OnUncleanEnd != lease.ReconcileAfter || work.needsCheck {
		return false
	}
	if work.stoppedAt == 0 {
		return j.isLostRunnersTimeOver(t)
	}
	isRemote := slices.Contains(work.effects, t.effect)
	hasWaited := j.now()-work.stoppedAt >= policy.ReopenAfter
	return isRemote && hasWaited && !work.isRunning()
}

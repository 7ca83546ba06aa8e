package machine

import (
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// handleEvent hands an event to the core, and does its work.
func (p *process) handleEvent(e node.Event) node.Answer { return p.handleEventThen(e, nil) }

// handleEventThen does the same, and calls written when the Write of the step is done.
func (p *process) handleEventThen(e node.Event, written func(error)) node.Answer {
	if p.Dead() {
		return node.Answer{Err: errGone}
	}
	p.last = p.clocks.readTime()
	work := p.node.Step(p.last, e)
	p.applyWork(&work, written)
	return work.Answer
}

var errGone = errors.New("the sidecar has ended")

// postEvent hands an event over after what is due already.
func (p *process) postEvent(e node.Event) { p.After(0, func() { p.handleEvent(e) }) }

func (p *process) applyWork(w *node.Work, written func(error)) {
	p.logReports(w.Reports)
	p.applyGateWork(w)
	p.applyJournalWork(w)
	p.applyProcessWork(w)
	if len(w.Write.Changes) > 0 {
		p.writeCache(w.Write, written)
	}
	p.uplink.applyWork(w)
	if p.Dead() {
		return
	}
	if w.Closed != nil {
		p.After(0, p.stopped)
	}
	p.notifyCallers(w)
	p.wake.set(w.Wake)
}

func (p *process) applyGateWork(w *node.Work) {
	p.followSuspensions(w)
	if len(w.Publish) > 0 {
		p.gate.Publish(w.Publish...)
	}
	if w.Trust != nil {
		p.gate.Trust(*w.Trust)
	}
	for _, key := range w.Cut {
		p.gate.Cut(key)
	}
	for _, key := range w.Suspend {
		p.notes.Count(story.HoldSuspended)
		p.gate.Suspend(key)
	}
	p.draining = append(p.draining, w.Drain...)
	p.reportDrained()
	for _, key := range w.Forget {
		p.gate.Forget(key)
	}
	p.watch.onPublished(w)
	if len(w.Publish) > 0 || len(w.Forget) > 0 || w.Trust != nil {
		p.wakeWaitingCalls()
	}
}

func (p *process) reportDrained() {
	p.draining = slices.DeleteFunc(p.draining, func(key ownership.Key) bool {
		idle := p.gate.InFlight(key) == 0
		if idle {
			p.postEvent(node.Drained{Hold: key})
		}
		return idle
	})
}

func (p *process) applyJournalWork(w *node.Work) {
	for _, e := range w.Leave {
		p.journal.recordKilledWork(e)
	}
	for _, id := range w.Undo {
		for _, e := range p.journal.listEffects(func(e *entry) bool { return e.Lease == id }) {
			p.journal.changeState(e.ID, effect.Unknown, effect.Reconciled)
		}
	}
	for _, r := range w.Resolve {
		p.checkLearned(r)
		p.journal.changeState(r.Effect, effect.Unknown, effect.Reconciled)
	}
	for _, c := range w.Count {
		p.countEffects(c)
	}
}

func (p *process) countEffects(c node.Count) {
	answer, open := p.journal.countEffects(c)
	if open && !p.clocks.hasPassed(c.Until) {
		p.After(100*time.Millisecond, func() { p.countEffects(c) })
		return
	}
	p.postEvent(answer)
}

func (p *process) applyProcessWork(w *node.Work) {
	for _, t := range w.Reset {
		p.startReset(t)
	}
	for _, key := range w.Interrupt {
		p.interruptReset(key)
	}
	for _, h := range w.Kill {
		if j := p.findJob(h.Binding.PID); j != nil {
			j.killCommand(func() {})
		}
	}
	for _, s := range w.Search {
		p.searchProcesses(s)
	}
	for _, probe := range w.Probe {
		if !slices.ContainsFunc(probe.Processes, p.commandRuns) {
			p.postEvent(node.Exited{Hold: probe.Hold})
		}
	}
}

func (p *process) writeCache(w node.Write, written func(error)) {
	p.cache.write(func() {
		if p.journal.hasUnsavedKilledWork {
			p.journal.store()
		}
		for _, c := range w.Changes {
			p.disk.cache.Apply(c)
		}
		if w.Sync {
			p.disk.synced = p.disk.cache.Clone()
		}
	}, func(err error) {
		p.handleEvent(node.Written{Number: w.Number, Err: err})
		if written != nil && !p.Dead() {
			written(err)
		}
	})
}

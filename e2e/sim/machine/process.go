package machine

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	settleTimeout = 10 * time.Second
	closeTimeout  = 2 * time.Second // for the authority, at a stop
)

// process is one process of the sidecar, from its start to its end.
type process struct {
	*Machine
	*agenda.Actor
	budget  lease.Budget
	node    *node.Node
	last    node.Moment // of its last step
	gate    *gate.Gate
	wake    alarm
	cache   writer
	journal journal
	uplink  uplink
	watch   watch
	witness witness
	isOlder bool // it is of 0.9

	streams      []*stream
	calls        []*call
	waiting      []waitingCall
	resets       []*reset
	draining     []ownership.Key
	pausedUntil  time.Duration // by a freeze, or a sleep of the machine
	plannedCrash story.Crash   // counts down its writes
	stopped      func()        // follows the end of Close; nil: the process is not stopping
}

func (m *Machine) startProcess() {
	p := &process{Machine: m, Actor: m.kernel.Spawn(), budget: m.budget(), gate: gate.New(&m.clocks)}
	p.wake = alarm{clocks: &m.clocks, actor: p.Actor, onDue: func() { p.handleEvent(node.Tick{}) }}
	m.process = p
	p.cache.process = p
	p.uplink.process = p
	p.watch.process = p
	p.witness = witness{process: p, knownGain: m.hardwareGain}
	p.last = p.readTimeWithWitness()
	p.gate.SetWitness(&p.witness)
	m.notes.Say("the sidecar of %s starts", m.name)
	m.judge.CheckCovers(m.settings.Name, m.hasCover)
	p.isOlder, m.startsOlderSidecar = m.startsOlderSidecar, false
	stored := m.loadStoredState()
	if p.isOlder {
		m.judge.NoteOlderSidecar(m.settings.Name)
		stored.HasStartMarker = true // it ends no proof by itself
	}
	p.journal.open(p)
	var work node.Work
	p.node, work = node.New(p.config(), stored, p.last)
	p.journal.dropUntold(work.Retell)
	p.applyWork(&work, p.startServing)
}

func (p *process) config() node.Config {
	cfg := node.Config{
		Node:              p.settings.Name,
		BootID:            p.bootID,
		LockFile:          p.lockFile,
		Nonce:             p.newName(),
		Budget:            p.budget,
		SettleTimeout:     settleTimeout,
		FetchCost:         p.settings.FetchCost,
		FetchPause:        p.settings.FetchCost,
		Journal:           p.disk.journal.id,
		Resets:            p.hasHook,
		Grace:             p.settings.Grace,
		CacheLostAt:       p.disk.cacheLostAt,
		OneJob:            p.settings.OneJob,
		SearchesProcesses: true,
		MayHaveWritten:    p.journal.mayHaveWritten,
	}
	copy(cfg.Seed[:], p.name+p.agenda.Now().String())
	return cfg
}

func (m *Machine) hasCover(lease string) bool {
	return slices.ContainsFunc(m.disk.cache.Covers, func(c node.Cover) bool { return c.Lease == lease })
}

// loadStoredState returns what a new process finds.
func (m *Machine) loadStoredState() node.Stored {
	left := m.disk.cache.Clone().Stored
	left.Releases = m.disk.storedReleases
	left.Running = map[node.Binding][]node.Process{}
	for _, h := range left.Holds {
		if m.callerRuns(h.Caller) {
			left.Running[node.Binding{Process: h.Caller}] = nil
		}
		if j := m.findJob(h.Binding.PID); j != nil && j.State != Killed {
			left.Running[h.Binding] = j.listChildren()
		}
	}
	return left
}

// startServing connects to the authority and lets callers in. A process that cannot write does not start.
func (p *process) startServing(err error) {
	if err != nil {
		p.exit(2 * time.Second)
		return
	}
	p.uplink.start()
	p.After(p.dice.UpTo(cleanEvery), p.pollDirtyDevices)
	for _, j := range p.jobs {
		if j.State == Waiting { // a client sends its request again, and gives out no key of the former one
			j.keys = nil
		}
		j.actor.After(p.dice.UpTo(200*time.Millisecond), j.connect)
	}
	for _, j := range p.idleCallers {
		p.returnTicket(j)
	}
}

// isServing reports whether callers reach the process.
func (p *process) isServing() bool { return !p.Dead() && p.uplink.started && p.stopped == nil }

// survivesWrite counts a write to the disk or the connection towards a crash.
func (p *process) survivesWrite() bool {
	p.plannedCrash.Writes--
	if p.plannedCrash.Writes == 0 {
		p.exit(p.plannedCrash.For)
	}
	return !p.Dead()
}

// exit ends the process with its connections and hooks. The next one starts after a pause.
func (p *process) exit(pause time.Duration) {
	if p.Dead() {
		return
	}
	p.notes.Say("the sidecar of %s ends", p.name)
	p.Die()
	if p.plannedCrash.LosesData {
		p.loseUnsyncedData()
	}
	p.uplink.disconnect()
	for _, c := range p.calls {
		c.job.actor.After(0, c.job.pauseAfterCall)
	}
	for _, c := range p.waiting {
		c.job.actor.After(0, c.job.pauseAfterCall)
	}
	p.calls, p.waiting = nil, nil
	for _, r := range p.resets {
		p.leaveHookSurvivor(r)
	}
	for _, j := range slices.Clone(p.jobs) {
		if j.purpose == lease.Clean {
			j.Kill()
		}
	}
	p.kernel.After(pause, p.startProcess)
}

// stop ends the process in order.
func (p *process) stop(pause time.Duration) {
	if p.stopped != nil {
		return
	}
	p.streams = nil
	p.stopped = sync.OnceFunc(func() {
		last := p.node.Step(p.readStepTime(node.Stop{}), node.Stop{})
		if p.agenda.Now() >= max(p.disk.slowUntil, p.disk.fullUntil) {
			p.finishWrites(last.Write)
		}
		p.exit(pause)
	})
	p.After(closeTimeout, p.stopped)
	unsettled := p.journal.listEffects(func(e *entry) bool { return !e.isSettled() })
	p.handleEvent(node.Close{JournalSettled: len(unsettled) == 0, IsRestart: true})
}

func (p *process) finishWrites(last node.Write) {
	p.writeCache(last, nil)
	p.journal.forgetSharedIntents(p.journal.sharing.EndAll())
	p.journal.store()
	for _, w := range p.cache.queue {
		w.apply()
	}
}

// freeze stops the process.
func (p *process) freeze(d time.Duration) {
	p.StandStill(d)
	p.pausedUntil = max(p.pausedUntil, p.agenda.Now()+d)
	for _, c := range p.calls {
		if deadline := c.killDeadline(); deadline != 0 {
			p.armWatchdog(deadline)
		}
	}
	for _, r := range p.resets {
		p.armWatchdog(p.gate.Term(r.key).Deadline)
	}
}

// armWatchdog lets the kernel kill the process if it is paused past a deadline (DESIGN 6.7).
func (p *process) armWatchdog(deadline boottime.Instant) {
	since := p.last
	timer := &alarm{
		clocks: &p.clocks,
		actor:  p.kernel,
		onDue: func() {
			if p.last == since {
				p.exit(time.Second)
			}
		},
	}
	timer.set(deadline.Add((p.budget.Margin + p.budget.LockDelay) / 2))
}

// compareClocks is what the kernel's notice of a set clock causes.
func (p *process) compareClocks() {
	if p.clocks.readTime().Jump(p.last) != "" {
		p.watch.clockJumped()
	}
	p.handleEvent(node.Tick{})
}

// handleEvent hands an event to the core, and does its work.
func (p *process) handleEvent(e node.Event) node.Answer { return p.handleEventThen(e, nil) }

// handleEventThen does the same, and calls written when the Write of the step is done.
func (p *process) handleEventThen(e node.Event, written func(error)) node.Answer {
	if p.Dead() {
		return node.Answer{Err: errGone}
	}
	p.last = p.readStepTime(e)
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
		if !slices.ContainsFunc(probe.Processes, p.processRuns) {
			p.postEvent(node.Exited{Hold: probe.Hold})
		}
	}
}

func (p *process) writeCache(w node.Write, written func(error)) {
	apply := func() {
		if p.journal.hasUnsavedKilledWork {
			p.journal.store()
		}
		for _, c := range w.Changes {
			if p.isOlder {
				p.disk.cache.applyOlderChange(c)
			} else {
				p.disk.cache.Apply(c)
			}
		}
		if w.Sync {
			p.disk.synced = p.disk.cache.Clone()
		}
	}
	done := func(err error) {
		p.handleEvent(node.Written{Number: w.Number, Err: err})
		if written != nil && !p.Dead() {
			written(err)
		}
	}
	p.cache.write(write{apply: apply, done: done, isConfirmation: isConfirmation(w)})
}

func isConfirmation(w node.Write) bool {
	if len(w.Changes) != 1 {
		return false
	}
	_, isSession := w.Changes[0].(node.SessionRecord)
	return isSession
}

// logReports notes what the core reports of its holds.
func (p *process) logReports(reports []node.Report) {
	if p.notes.Detail == agenda.Nothing {
		return
	}
	for _, r := range reports {
		t := r.Term
		if t == nil {
			isRoutine := r.What == node.HeartbeatRenewed || r.What == node.HeartbeatFailed || r.What == node.FetchFailed
			if !isRoutine {
				p.notes.Say("%s: %s", p.name, joinNonEmpty(string(r.What), r.Detail))
			}
			continue
		}
		joinsQueue := r.From == ownership.Acquiring && t.State == ownership.Waiting && t.Detail == ""
		isShown := t.State != ownership.Acquiring || p.notes.Detail == agenda.Messages
		if isShown && !joinsQueue {
			p.notes.Say("%s: the hold of %s on %s is %s",
				p.name, t.Holder.ID, t.Scope.Name(), joinNonEmpty(string(t.State), string(t.Reason), t.Detail))
		}
	}
}

// logReply notes a request with its response.
func (p *process) logReply(how string, r *node.Reply) {
	if p.notes.Detail < agenda.Messages {
		return
	}
	a := r.Answer
	answer := fmt.Sprint(joinNonEmpty(string(a.Code), string(a.Reason)), " ", a.Version, " ", a.Remaining)
	switch {
	case r.Err != nil:
		answer = r.Err.Error()
	case r.To.Fetch != nil:
		answer = fmt.Sprint(len(r.Set.Leases), " leases ", r.Set.Version, " ", r.Set.Remaining, " ", r.Set.Refused)
	}
	p.notes.Say("  %s %s #%d %s: %s", p.name, how, r.To.Number, describeMessage(r.To), answer)
}

func describeMessage(m node.Message) string {
	c := m.Command
	switch {
	case m.Beat != nil:
		return fmt.Sprint("heartbeat ", m.Beat.Applied)
	case m.Fetch != nil:
		return "fetch"
	case c == nil:
		return "look"
	case c.Acquire != nil:
		return "acquire for " + c.Acquire.Holder.ID
	case c.Claim != nil:
		return "claim " + c.Claim.Scope.Name()
	case c.Reclaim != nil:
		return "reclaim " + c.Reclaim.Scope.Name()
	case c.Release != nil:
		return fmt.Sprintf("release %s, %d unknown", c.Release.Scope.Name(), c.Release.Unknown)
	case c.Cleaned != nil:
		return "cleaned " + c.Cleaned.Scope.Name()
	case c.Account != nil:
		return fmt.Sprintf("account %s, %d unknown", c.Account.Scope.Name(), c.Account.Unknown)
	case c.Result != nil:
		return "result of " + c.Result.Scope.Name()
	case c.Convert != nil:
		return "convert " + c.Convert.Scope.Name()
	case c.Report != nil:
		return "report uses"
	case c.Cancel != nil:
		return "cancel"
	}
	return "close"
}

func joinNonEmpty(parts ...string) string { return strings.Join(without(parts, ""), ": ") }

package machine

import (
	"slices"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/story"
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
	p := &process{Machine: m, Actor: m.kernel.Spawn(), budget: m.budget(), gate: gate.New(&m.clocks), last: m.clocks.readTime()}
	p.wake = alarm{clocks: &m.clocks, actor: p.Actor, onDue: func() { p.handleEvent(node.Tick{}) }}
	m.process = p
	p.cache.process = p
	p.uplink.process = p
	p.watch.process = p
	m.notes.Say("the sidecar of %s starts", m.name)
	m.judge.CheckCovers(m.settings.Name, m.hasCover)
	var work node.Work
	p.node, work = node.New(p.config(), m.loadStoredState(), p.last)
	p.journal.open(p, work.Retell)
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
		SearchesProcesses: true,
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
	left.Running = map[node.Binding][]node.Binding{}
	for _, h := range left.Holds {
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
		j.actor.After(p.dice.UpTo(200*time.Millisecond), j.connect)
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
		last := p.node.Step(p.clocks.readTime(), node.Stop{})
		if p.agenda.Now() >= max(p.disk.slowUntil, p.disk.fullUntil) {
			p.finishWrites(last.Write)
		}
		p.exit(pause)
	})
	p.After(closeTimeout, p.stopped)
	p.handleEvent(node.Close{JournalSettled: len(p.journal.listEffects(func(e *entry) bool { return !e.isSettled() })) == 0})
}

func (p *process) finishWrites(last node.Write) {
	p.writeCache(last, nil)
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
		p.armWatchdog(c.permit.Key())
	}
	for _, r := range p.resets {
		p.armWatchdog(r.key)
	}
}

// armWatchdog lets the kernel kill the process if it is paused past the deadline of a hold (DESIGN 6.7).
func (p *process) armWatchdog(key ownership.Key) {
	since := p.last
	timer := &alarm{clocks: &p.clocks, actor: p.kernel, onDue: func() {
		if p.last == since {
			p.exit(time.Second)
		}
	}}
	timer.set(p.gate.Term(key).Deadline.Add((p.budget.Margin + p.budget.LockDelay) / 2))
}

// compareClocks is what the kernel's notice of a set clock causes.
func (p *process) compareClocks() {
	if p.clocks.readTime().Jump(p.last) != "" {
		p.watch.clockJumped()
	}
	p.handleEvent(node.Tick{})
}

package machine

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// Do applies a fault whose subject is the machine.
func (m *Machine) Do(verb story.Verb) {
	now := m.agenda.Now()
	n := &m.network
	switch v := verb.(type) {
	case story.Lose:
		n.loseUntil = now + v.For
	case story.Delay:
		n.delayUntil = now + v.For
		n.delayBy = v.By
		n.delayOnly = v.Only
	case story.Repeat:
		n.repeatUntil, n.repeatAfter = now+v.For, v.After
	case story.Partition:
		n.partition(v)
	case story.SlowDisk:
		m.disk.slowUntil = now + v.For
	case story.FullDisk:
		m.disk.fullUntil = now + v.For
	case story.BreakHook:
		m.hooks = hookFault{until: now + v.For, slow: v.Slow, outlives: v.Outlives}
	case story.Revoke:
		m.Site.Person.Revoke(v)
	default:
		m.injectHostFault(verb)
	}
}

// injectHostFault spares a machine that is off or asleep.
func (m *Machine) injectHostFault(verb story.Verb) {
	if m.kernel.Dead() || m.kernel.Still() > 0 {
		return
	}
	switch v := verb.(type) {
	case story.PowerCut:
		m.powerOff()
		m.disk.cache = m.disk.synced.Clone()
		m.agenda.After(v.For, m.boot)
	case story.Sleep:
		m.sleep(v.For)
	case story.Drift:
		m.clocks.setDrift(v.Percent)
		m.process.After(0, m.process.compareClocks)
	case story.StepClock:
		m.stepClock(v.By)
		m.agenda.After(v.For, func() { m.stepClock(-v.By) })
	default:
		m.injectProcessFault(verb)
		return
	}
	m.notes.Struck(verb)
}

func (m *Machine) injectProcessFault(verb story.Verb) {
	p := m.process
	if p.Dead() {
		return
	}
	m.notes.Struck(verb)
	switch v := verb.(type) {
	case story.Crash:
		p.plannedCrash = v
		if v.Writes == 0 {
			p.exit(v.For)
		}
	case story.Restart:
		m.settings.TTL = cmp.Or(v.TTL, m.settings.TTL)
		p.After(0, func() { p.stop(v.For) })
	case story.Freeze:
		p.freeze(v.For)
	case story.Wipe:
		p.exit(time.Second)
		m.wipeFile(v.Cache)
	}
}

func (m *Machine) stepClock(by time.Duration) {
	m.clocks.stepped += by
	m.process.After(0, m.process.compareClocks)
}

// wipeFile sets a damaged file aside. Receipts survive in a file of their own.
func (m *Machine) wipeFile(cacheFile bool) {
	if cacheFile {
		for _, cover := range m.disk.cache.Covers {
			m.judge.NoteLostCover(cover.Lease)
		}
		m.disk.cache = Cache{Receipts: m.disk.synced.Receipts}
		m.disk.synced, m.disk.cacheLostAt = m.disk.cache.Clone(), m.clocks.Now()
		m.judge.Wiped(m.settings.Name, judge.Cache)
		m.forgetSurvivors()
		return
	}
	m.judge.Wiped(m.settings.Name, judge.Journal)
	m.disk.journal = journalFile{id: m.newName()}
}

func (m *Machine) powerOff() {
	m.process.exit(0)
	m.kernel.Die()
	for _, j := range m.jobs {
		j.setFinalState(Killed)
	}
	m.forgetSurvivors()
	m.jobs, m.survivors = nil, nil
}

func (m *Machine) sleep(d time.Duration) {
	m.kernel.StandStill(d)
	m.clocks.slept += d
	m.process.pausedUntil = max(m.process.pausedUntil, m.agenda.Now()+d)
	for _, r := range m.process.resets {
		r.excusedUntil = m.agenda.Now() + d + 2*hookDies
	}
	for _, c := range m.process.calls {
		c.slept = true
	}
	m.agenda.After(d, m.Watch) // the proxy may run before the core does
	m.process.After(d, m.process.compareClocks)
}

// Clone starts a sidecar on a copy of the data directory. A copied journal has another identity.
func (m *Machine) Clone(v story.Clone) *Machine {
	m.notes.Struck(v)
	m.judge.NoteClone(m.settings.Name)
	twin := newMachine(m.name+"'", m.settings, m.Site, m.notes)
	twin.disk.synced = m.disk.cache.Clone()
	twin.disk.cache, twin.disk.journal.entries = m.disk.cache.Clone(), slices.Clone(m.disk.journal.entries)
	if v.Beside {
		twin.kernel = m.agenda.NewActor()
		twin.bootID = m.bootID
		twin.clocks = m.clocks
		twin.allowedUntil = m.allowedUntil
		twin.lockFile.Inode = m.dice.Uint64()
		twin.startProcess()
	} else {
		twin.boot()
	}
	m.agenda.After(v.For, func() {
		twin.retired = true
		twin.powerOff()
	})
	return twin
}

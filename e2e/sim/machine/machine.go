package machine

import (
	"cmp"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Machine is a host with a sidecar.
type Machine struct {
	Site  *site.Site
	Calls int // that were sent to providers

	name     string // in the story
	settings story.Node
	agenda   *agenda.Agenda
	notes    *agenda.Notes
	judge    *judge.Judge
	dice     agenda.Dice

	kernel       *agenda.Actor // of this boot
	bootID       string
	lockFile     lease.LockFile
	clocks       clocks
	disk         disk
	network      network
	hooks        hookFault
	process      *process // the last one
	jobs         []*Job   // of which something still runs
	survivors    []*survivor
	succeeded    []*judge.Grant   // under which a job with an ordinal has succeeded
	allowedUntil boottime.Instant // the latest deadline that answers of this boot allow
	retired      bool             // it does not boot again
}

// New boots a machine.
func New(as story.Node, at *site.Site, notes *agenda.Notes) *Machine {
	m := newMachine(as.Name, as, at, notes)
	m.boot()
	return m
}

func newMachine(name string, as story.Node, at *site.Site, notes *agenda.Notes) *Machine {
	m := &Machine{
		Site: at, name: name, settings: as, agenda: notes.Agenda, notes: notes, judge: at.Judge, dice: agenda.NewDice(name, 0),
		lockFile: lease.LockFile{Device: 1, Inode: 1},
	}
	m.clocks.agenda, m.network.Machine = m.agenda, m
	m.disk.journal.id = m.newName()
	return m
}

// newName returns a text that no machine has used.
func (m *Machine) newName() string { return m.name + "-" + strconv.Itoa(m.agenda.NewNumber()) }

func (m *Machine) boot() {
	if m.retired {
		return
	}
	m.kernel, m.bootID = m.agenda.NewActor(), m.newName()
	m.allowedUntil = 0
	m.clocks.reboot()
	m.startProcess()
}

// drawLatency is how long one message or one write takes.
func (m *Machine) drawLatency() time.Duration {
	return time.Millisecond + m.dice.UpTo(m.settings.Jitter)
}

// budget is the default one, scaled to the ttl, with the least margin that the lock delay allows.
func (m *Machine) budget() lease.Budget {
	b := lease.DefaultBudget()
	b.TTL = cmp.Or(m.settings.TTL, b.TTL)
	b.Interval = b.TTL / 5
	b.UncertainAfter = b.TTL * 3 / 5
	b.KillGrace = b.TTL / 5
	need := lease.MarginFloor + b.TTL/5
	b.Margin = max(need-b.LockDelay, lease.MarginFloor)
	b.LockDelay = need - b.Margin
	return b
}

// Retired reports whether the machine is gone for good.
func (m *Machine) Retired() bool { return m.retired }

// Unfinished names something that the machine still does. It is empty when the machine is idle.
func (m *Machine) Unfinished() string {
	p := m.process
	switch {
	case m.retired:
		return ""
	case len(m.jobs) > 0:
		return m.jobs[0].plan.Job + " is still " + string(m.jobs[0].State)
	case len(m.survivors) > 0:
		return "a process of " + m.survivors[0].of + " still lives"
	case p.Dead() || !p.uplink.isUsable():
		return m.name + " has no connection"
	}
	for _, key := range m.process.node.Keys() {
		if n, _ := m.process.node.Notice(key); n.State != ownership.Lost {
			return "the hold of " + n.Holder.ID + " is still " + string(n.State)
		}
	}
	return ""
}

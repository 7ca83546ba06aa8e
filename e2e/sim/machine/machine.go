package machine

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/journal/sharedintent"
	"github.com/forgeyard/concurrency/sidecar/node"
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
	pauses       []machinePause // of this boot
	hardwareGain time.Duration  // of the hardware clock over boottime
	disk         disk
	notedLogEnd  sharedintent.LogEnd // of the journal, in memory
	network      network
	hooks        hookFault
	process      *process // the last one
	jobs         []*Job   // of which something still runs
	survivors    []*survivor
	steps        []*step          // each is a survivor too
	succeeded    []*judge.Grant   // under which a job with an ordinal has succeeded
	allowedUntil boottime.Instant // the latest deadline that answers of this boot allow
	retired      bool             // it does not boot again

	startsOlderSidecar bool // next

	remoteCommands []*remoteCommand // that still run

	idleCallers []*Job // have ended, and their processes live on
}

// New boots a machine.
func New(as story.Node, at *site.Site, notes *agenda.Notes) *Machine {
	m := newMachine(as.Name, as, at, notes)
	m.boot()
	return m
}

func newMachine(name string, as story.Node, at *site.Site, notes *agenda.Notes) *Machine {
	m := &Machine{
		Site:     at,
		name:     name,
		settings: as,
		agenda:   notes.Agenda,
		notes:    notes,
		judge:    at.Judge,
		dice:     agenda.NewDice(name, 0),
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
	m.pauses = nil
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
	case len(m.remoteCommands) > 0:
		return "the command of " + m.remoteCommands[0].job.plan.Job + " still runs"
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

// clocks are those of a machine. The gate reads only Boot.
type clocks struct {
	clock.Clock
	agenda  *agenda.Agenda
	percent time.Duration // that they run fast
	since   time.Duration // true time from which they count on from base
	base    time.Duration
	booted  time.Duration // count at the last boot
	slept   time.Duration
	stepped time.Duration
}

// elapsed is the time that the machine has counted since the history began.
func (c *clocks) elapsed() time.Duration {
	return c.base + max(c.agenda.Now()-c.since, 0)*(100+c.percent)/100
}

func (c *clocks) Boot() boottime.Instant {
	return boottime.Instant(time.Minute + c.elapsed() - c.booted)
}
func (c *clocks) Now() time.Time { return agenda.Date(c.elapsed() + c.stepped) }

func (c *clocks) readTime() node.Moment {
	return node.Moment{Boot: c.Boot(), Mono: c.elapsed() - c.slept, Wall: c.Now()}
}

// until returns the true time until an instant, rounded up.
func (c *clocks) until(at boottime.Instant) time.Duration {
	return at.Sub(c.Boot())*100/(100+c.percent) + time.Microsecond
}

func (c *clocks) hasPassed(at boottime.Instant) bool { return !c.Boot().Before(at) }

func (c *clocks) setDrift(percent int) {
	c.base = c.elapsed()
	c.since = c.agenda.Now()
	c.percent = time.Duration(percent)
}

func (c *clocks) standStill(d time.Duration) {
	c.base = c.elapsed()
	c.since = c.agenda.Now() + d
}

func (c *clocks) reboot() { c.booted = c.elapsed() }

// alarm calls onDue at an instant of the machine's boottime.
type alarm struct {
	clocks  *clocks
	actor   *agenda.Actor
	onDue   func()
	at      boottime.Instant // zero: never
	planned time.Duration    // true time of the next check; zero: none
}

// set replaces the instant.
func (a *alarm) set(at boottime.Instant) {
	a.at = at
	if at == 0 {
		return
	}
	wait := max(a.clocks.until(at), 1)
	due := a.clocks.agenda.Now() + wait
	if a.planned != 0 && a.planned <= due+time.Microsecond {
		return
	}
	a.planned = due
	a.actor.After(wait, func() {
		if a.planned == due {
			a.fireIfDue()
		}
	})
}

func (a *alarm) fireIfDue() {
	a.planned = 0
	if a.at != 0 && a.clocks.hasPassed(a.at) {
		a.onDue()
		return
	}
	a.set(a.at)
}

// network lies between a machine and its authority.
type network struct {
	*Machine
	cutUntil                           [2]time.Duration // by direction
	loseUntil, delayUntil, repeatUntil time.Duration
	delayBy, repeatAfter               time.Duration
	delayOnly                          []string
}

type direction int

const (
	up direction = iota
	down
)

func (n *network) partition(v story.Partition) {
	n.cutUntil[down] = n.agenda.Now() + v.For
	if !v.Answers {
		n.cutUntil[up] = n.cutUntil[down]
	}
}

// drawDelivery returns how long a message takes, or false if it is lost.
func (n *network) drawDelivery(d direction) (time.Duration, bool) {
	now := n.agenda.Now()
	switch {
	case now < n.cutUntil[d]:
		n.notes.Struck(story.Partition{})
		return 0, false
	case now < n.loseUntil && n.dice.OneIn(3):
		n.notes.Struck(story.Lose{})
		return 0, false
	case now < n.delayUntil && n.delayOnly == nil && n.dice.OneIn(2):
		n.notes.Struck(story.Delay{})
		return n.drawLatency() + n.delayBy, true
	}
	return n.drawLatency(), true
}

// shouldDelayResponse reports whether the response to a request is one of those that a story delays.
func (n *network) shouldDelayResponse(m node.Message) bool {
	isOfKind := func(kind string) bool { return strings.HasPrefix(describeMessage(m), kind) }
	return n.agenda.Now() < n.delayUntil && slices.ContainsFunc(n.delayOnly, isOfKind)
}

// shouldRepeat reports whether a request arrives once more.
func (n *network) shouldRepeat() bool {
	if n.agenda.Now() >= n.repeatUntil {
		return false
	}
	n.notes.Struck(story.Repeat{})
	return true
}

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
		m.disk.slowBy = v.Each
	case story.FullDisk:
		m.disk.fullUntil = now + v.For
	case story.BreakHook:
		m.hooks = hookFault{until: now + v.For, slow: v.Slow, outlives: v.Outlives}
	case story.Revoke:
		m.Site.Operator.Revoke(v)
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
		m.loseUnsyncedData()
		m.notedLogEnd = sharedintent.LogEnd{}
		m.agenda.After(v.For, m.boot)
	case story.Sleep:
		m.sleep(v.For)
	case story.PauseMachine:
		m.pauseMachine(v.For)
	case story.SetHardwareClock:
		m.setHardwareClock(v)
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
		m.startsOlderSidecar = v.Older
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
	m.disk.unsyncedJournal = nil
}

func (m *Machine) powerOff() {
	m.process.exit(0)
	m.kernel.Die()
	for _, j := range m.jobs {
		j.setFinalState(Killed)
		j.noteKilledCommand()
	}
	m.forgetSurvivors()
	m.jobs, m.survivors = nil, nil
	m.steps = nil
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
	twin.disk.journal.sharedIntents = slices.Clone(m.disk.journal.sharedIntents)
	if v.Beside {
		twin.kernel = m.agenda.NewActor()
		twin.bootID = m.bootID
		twin.clocks = m.clocks
		twin.clocks.standStill(0) // the copy is not paused with the original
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

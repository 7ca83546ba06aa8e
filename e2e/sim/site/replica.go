package site

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
)

// Replica is one process of the authority.
type Replica struct {
	*inmemory.Replica
	site         *Site
	actor        *agenda.Actor
	number       int
	disk         *disk
	started      bool
	renewedAt    time.Duration // of the commit of its last sweep
	cutOffUntil  time.Duration
	pendingFault func()             // a fault that waits for a transaction
	cancelStop   context.CancelFunc // nil until a clean stop begins
	custody

	inventoryVersion int // that it has loaded
}

// disk has the restore markers of a replica.
type disk struct {
	restoreMarker memory.Outside
	domains       *inmemory.DomainMarker
	restrictions  inmemory.RestrictionMarker
	custodian     *judge.Custodian
}

// clone returns a disk on which the judge expects no restriction, because it lacks the later ones.
func (d *disk) clone() disk {
	return disk{restoreMarker: d.restoreMarker, domains: new(*d.domains), restrictions: d.restrictions}
}

func (s *Site) startReplica(number int, files *disk) {
	if wait := max(s.downUntil, s.database.awayUntil) - s.agenda.Now(); wait > 0 {
		s.agenda.After(wait, func() { s.startReplica(number, files) })
		return
	}
	r := &Replica{site: s, actor: s.agenda.NewActor(), number: number, disk: files, inventoryVersion: s.inventoryVersion}
	r.registeredAfter = -1
	if number >= s.old {
		r.custodian = files.ensureCustodian()
	}
	r.Replica = must(inmemory.New(inmemory.Config{
		Database:     s.database.Database,
		Clock:        trueClock{agenda: s.agenda},
		Timing:       s.timing,
		Policy:       s.policy,
		Quotas:       s.quotas,
		Devices:      s.devices,
		Outside:      &files.restoreMarker,
		Hook:         scheduler{r}.onDatabaseStep,
		Scheduler:    scheduler{r},
		Elsewhere:    r.notifyOtherReplicas,
		Committed:    r.judgeOutcome,
		Site:         s.Judge.Site,
		Link:         link{r},
		Domains:      files.domains,
		Restrictions: &files.restrictions,
		Recovers:     number >= s.old,
		Lossless:     s.lossless,
	}))
	s.replicas[number] = r
	s.agenda.Go(r.run)
}

// run enlists the replica, and sweeps until it dies.
func (r *Replica) run() {
	ctx := context.Background()
	if r.Start(ctx) != nil {
		r.crash(time.Second)
		return
	}
	r.started = true
	if r.site.Judge.Site != "" {
		r.startSiteLoops()
	}
	for (scheduler{r}).pause(r.Timing().Sweep) {
		r.reloadInventory(ctx)
		r.noteCall()
		r.Sweep(ctx)
		if r.HasMerged() {
			r.noteMerge(r.site.agenda.Now())
		}
	}
}

// Up reports whether the replica accepts connections.
func (r *Replica) Up() bool { return r.started && !r.actor.Dead() }

// Serve runs a call of the replica as a task.
func (r *Replica) Serve(call func(context.Context)) {
	r.site.agenda.Go(func() {
		scheduler{r}.pause(0)
		r.noteCall()
		call(context.Background())
	})
}

// noteCall notes that the running task begins a request or a sweep.
func (r *Replica) noteCall() {
	r.site.database.calledAt[r.site.agenda.Running()] = r.site.agenda.Now()
}

// notifyOtherReplicas tells the other replicas that a set has changed.
func (r *Replica) notifyOtherReplicas(m inmemory.Moved) {
	for _, other := range r.site.replicas {
		if other != r {
			other.actor.After(time.Millisecond, func() { other.Nudge(m) })
		}
	}
}

func (r *Replica) judgeOutcome(o inmemory.Outcome) {
	r.receipt.Acknowledge(r.custodian)
	for i := range o.Results {
		r.site.Judge.NoteRefusal(&o.Results[i].Answer)
		if defect := o.Results[i].Defect; defect != nil {
			r.site.Judge.Break("defect", "the rules refuse a change of their own: %v", defect)
		}
	}
}

// injectFault lets a fault happen in the middle of a transaction, or after a second without one.
func (r *Replica) injectFault(fault story.Verb, do func(*Replica)) {
	r.pendingFault = sync.OnceFunc(func() {
		r.pendingFault = nil
		r.site.notes.Struck(fault)
		do(r)
	})
	r.site.agenda.After(time.Second, r.pendingFault)
}

func (r *Replica) crash(down time.Duration) {
	if r.actor.Dead() {
		return
	}
	r.actor.Die()
	r.site.agenda.Go(r.Kill)
	r.site.agenda.After(down, func() { r.site.startReplica(r.number, r.disk) })
}

// freeze stops the replica. The database ends its transactions after a while.
func (r *Replica) freeze(d time.Duration) {
	const idleTimeout = 5 * time.Second
	r.actor.StandStill(d)
	if d > idleTimeout {
		r.site.agenda.After(idleTimeout, r.Disconnect)
	}
}

// trueClock is the clock of a replica's machine. A replica starts no timer.
type trueClock struct {
	clock.Clock
	agenda *agenda.Agenda
}

func (c trueClock) Now() time.Time         { return agenda.Date(c.agenda.Now()) }
func (c trueClock) Boot() boottime.Instant { return boottime.Instant(time.Hour + c.agenda.Now()) }
func (c trueClock) Mono() time.Duration    { return c.agenda.Now() }

// callTimeout bounds how long a call waits for another one of its replica.
const callTimeout = 10 * time.Second

// scheduler suspends the calls of a replica.
type scheduler struct{ *Replica }

// pause lets d pass, and the time for which the replica is paused. It reports whether the replica
// lives on.
func (r scheduler) pause(d time.Duration) bool {
	for d = max(d, r.actor.Still()); d > 0 && !r.actor.Dead(); d = r.actor.Still() {
		if !r.site.agenda.Sleep(d) {
			r.actor.Die()
		}
	}
	return !r.actor.Dead()
}

// Sleep implements inmemory.Scheduler. No time passes for a dead replica, so its stop must not wait.
func (r scheduler) Sleep(d time.Duration) {
	isAlive := r.pause(d)
	if !isAlive && r.cancelStop != nil {
		r.cancelStop()
	}
}

func (r scheduler) Wait(ready func() bool) { r.poll(ready, callTimeout) }

func (r scheduler) poll(ready func() bool, limit time.Duration) {
	for waited := time.Duration(0); waited < limit && !ready(); {
		d := 2*time.Millisecond + waited/2
		r.pause(d)
		waited += d
	}
}

// onDatabaseStep is called between two steps of a call of the database.
func (r scheduler) onDatabaseStep(p memory.Point) error {
	s, began := r.site, r.site.agenda.Now()
	if p.Call == "RegisterReplica" && p.Step == memory.StepAnswer {
		s.judgePromotion()
	}
	if r.pendingFault != nil && p.Call == "Transact" && s.dice.OneIn(3) {
		r.pendingFault()
	}
	if p.Step == memory.StepWait {
		s.LockWaits++
		r.poll(p.Ready, lockTimeout)
		return nil
	}
	if !r.pause(s.database.drawStepDuration(p)) || s.database.shouldFail() || s.agenda.Now() < r.cutOffUntil {
		return errBroken
	}
	r.noteStep(p)
	if p.Call == "Transact" && p.Step == memory.StepBegin {
		s.database.began[s.agenda.Running()] = s.agenda.Now()
	}
	s.reachedAt = s.agenda.Now()
	if p.Call == "Renew" && p.Step == memory.StepAnswer {
		r.renewedAt = began
	}
	return nil
}

package site

import (
	"time"

	"github.com/forgeyard/concurrency/authority/store/memory"
)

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

// Wait implements inmemory.Scheduler.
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
	if p.Call == "Enlist" && p.Step == memory.StepAnswer {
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

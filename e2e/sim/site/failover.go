package site

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
)

// promotion is a new timeline for which no replica has decided yet whether it is a data loss.
type promotion struct {
	copiedAt time.Duration
	lostAt   time.Time // the last data loss, as the standby knew it
	isLate   bool      // a replica finds it after the shortest wait of a recovery
}

// storedUntil returns the time up to which a copy that is made now has the history. Before the recovery
// from a failover, the database lacks what that has lost.
func (s *Site) storedUntil() time.Duration {
	if p := s.database.promotion; p != nil {
		return p.copiedAt
	}
	return s.agenda.Now()
}

func (s *Site) failOver(v story.Failover) {
	db := &s.database
	standby := db.Snapshot()
	copiedAt := s.storedUntil()
	restores := db.restores
	promote := func() {
		if db.restores != restores { // the standby is of another history
			return
		}
		s.notes.Struck(v)
		if v.Kills > 0 {
			s.Replica(0).crash(v.Kills)
		}
		db.awayUntil = max(db.awayUntil, s.agenda.Now()+v.For)
		if v.Late > 0 {
			late := s.Replica(len(s.replicas) - 1)
			late.cutOffUntil = max(late.cutOffUntil, db.awayUntil+v.Late)
		}
		s.restoreSnapshot(standby, memory.Failover, copiedAt)
		if db.promotion != nil && len(s.replicas) > 1 {
			db.promotion.isLate = v.Late > s.timing.Live()
		}
	}
	if v.Lag == 0 {
		promote()
	} else {
		s.agenda.After(v.Lag, promote)
	}
}

// restoreSnapshot replaces the database by a copy. After a failover the judge forgives nothing, unless the
// replicas declare a data loss.
func (s *Site) restoreSnapshot(copied memory.Snapshot, how memory.Method, copiedAt time.Duration) {
	db, ctx := &s.database, context.Background()
	s.notes.Say("the database of %s is put back: %s", s.Name, how)
	db.Restore(copied, how)
	db.restores++
	if undecided := db.promotion; undecided != nil {
		copiedAt, db.promotion = min(copiedAt, undecided.copiedAt), nil
	}
	s.Judge.ForgetStoredSince(copiedAt)
	records := must(db.reader.ReadSites(ctx))
	if how == memory.Failover && s.old < len(s.replicas) {
		db.promotion = &promotion{copiedAt: copiedAt, lostAt: records.DataLossAt}
	} else {
		s.judgeDataLoss(copiedAt, how)
	}
	s.dropStaleDomainMarkers()
	s.setStoredDomains(records.State)
	s.loseUnanswered()
}

func (s *Site) judgeDataLoss(copiedAt time.Duration, how memory.Method) {
	db, ctx := &s.database, context.Background()
	s.Judge.SuspendLost(copiedAt)
	leases := must(db.reader.Leases(ctx, store.LeaseFilter{Ended: true}))
	sessions := must(db.reader.Sessions(ctx))
	if how == memory.Failover {
		s.Judge.NoteLossyFailover(leases, sessions)
	} else {
		s.Judge.Restored(leases, sessions)
	}
}

// judgePromotion tells the judge how a failover has ended. Call it after each registration of a replica.
func (s *Site) judgePromotion() {
	db, ctx := &s.database, context.Background()
	p := db.promotion
	if p == nil {
		return
	}
	db.promotion = nil
	if !must(db.reader.ReadSites(ctx)).DataLossAt.Equal(p.lostAt) {
		s.notes.Count(story.FailoverLostData)
		s.judgeDataLoss(p.copiedAt, memory.Failover)
		return
	}
	s.notes.Count(story.FailoverRecovered)
	if p.isLate && !s.lossless {
		s.notes.Count(story.LateReplicaAwaited)
	}
	if must(db.reader.ReadDataLoss(ctx)) == nil {
		s.Judge.NoteWholeHistory()
	}
	s.notes.Say("%s has recovered", s.Name)
	s.Judge.Recovered(p.copiedAt, must(db.reader.Leases(ctx, store.LeaseFilter{Ended: true})), must(db.reader.ListReservations(ctx, store.ReservationFilter{})))
}

// isReplay reports whether a transaction writes again what the judge has seen before.
func isReplay(c memory.Commit) bool {
	return slices.ContainsFunc(c.Audit, func(a lease.Audit) bool { return a.Action == "failover-recovered" })
}

func (r *Replica) replace(v story.ReplaceReplica) {
	s := r.site
	if !r.Up() || r.cancelStop != nil {
		return
	}
	s.notes.Struck(v)
	if v.Forget {
		r.disk = &disk{domains: r.disk.domains}
	}
	if v.Crash {
		r.crash(v.For)
		return
	}
	r.Serve(func(ctx context.Context) { r.stop(ctx, v.For) })
}

// stop is SIGTERM. The replica serves until it has stopped.
func (r *Replica) stop(ctx context.Context, down time.Duration) {
	s, began := r.site, r.site.agenda.Now()
	ctx, r.cancelStop = context.WithCancel(ctx)
	isAway := began < s.database.awayUntil
	err := r.Stop(ctx) // a replica that cannot retire itself stops all the same
	if isAway && err == nil && r.number >= s.old {
		s.notes.Count(story.StopDelayed)
	}
	s.notes.Say("replica %d of %s has stopped after %s", r.number, s.Name, (s.agenda.Now() - began).Round(time.Millisecond))
	r.crash(down)
}

// custody is what the judge needs to know about a process that keeps restrictions.
type custody struct {
	custodian *judge.Custodian // nil: it is of an older release
	receipt   judge.Receipt    // of its transaction in flight

	// These count the restores of the database before its last registration began, and before the last one
	// that has had its response.
	registeringAfter, registeredAfter int
}

// ensureCustodian returns the custodian that all processes on a disk share.
func (d *disk) ensureCustodian() *judge.Custodian {
	if d.custodian == nil {
		d.custodian = &judge.Custodian{}
	}
	return d.custodian
}

// noteStep notes the start of a transaction, and the start and end of a registration. The step has not failed.
func (r *Replica) noteStep(p memory.Point) {
	db, task := &r.site.database, r.site.agenda.Running()
	switch {
	case p.Call == "Transact" && p.Step == memory.StepBegin:
		db.committers[task], r.receipt = r, nil
	case p.Call == "RegisterReplica" && p.Step == memory.StepBegin:
		delete(db.committers, task)
		r.registeringAfter = db.restores
	case p.Call == "RegisterReplica" && p.Step == memory.StepAnswer:
		r.registeredAfter = r.registeringAfter
	}
}

// noteMerge tells the judge that what this replica knows must hold from a time on, if it has noticed the last
// data loss.
func (r *Replica) noteMerge(before time.Duration) {
	s := r.site
	hasNoticed := r.registeredAfter == s.database.restores && s.database.promotion == nil
	if hasNoticed && !r.actor.Dead() && s.Judge.NoteMerge(r.custodian, before) {
		s.notes.Count(story.RestrictionRestored)
	}
}

// judgeRestrictions returns the transaction for the other judges. A replica that grants must have merged.
func (db *database) judgeRestrictions(c memory.Commit) memory.Commit {
	j, r := db.site.Judge, db.committers[db.site.agenda.Running()]
	grants := slices.ContainsFunc(c.Granted, func(l lease.Lease) bool { return l.State != lease.Ended })
	if r != nil && grants {
		r.noteMerge(j.TransactionBegan - 1)
	}
	c, receipt := j.JudgeRestrictions(c)
	if r != nil {
		r.receipt = receipt
	}
	return c
}

package site

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
)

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
	case p.Call == "Enlist" && p.Step == memory.StepBegin:
		delete(db.committers, task)
		r.registeringAfter = db.restores
	case p.Call == "Enlist" && p.Step == memory.StepAnswer:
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

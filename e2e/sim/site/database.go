package site

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/agenda"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// lockTimeout is that of the Postgres store.
const lockTimeout = time.Second

var errBroken = errors.New("the connection to the database broke")

// database is the database of a site, with its clock and its speed.
type database struct {
	*memory.Database
	site       *Site
	reader     *memory.Store // for looks that take no time and never fail
	stepped    time.Duration
	dump       *dump
	restores   int
	promotion  *promotion
	began      map[any]time.Duration // of the last transaction of each task
	calledAt   map[any]time.Duration // of the request or sweep that each task serves
	committers map[any]*Replica      // of the same

	pace, slowBy         time.Duration
	slowUntil, failUntil time.Duration
	awayUntil            time.Duration
}

func (db *database) open(s *Site, pace time.Duration) {
	db.site = s
	db.pace = pace
	db.began = map[any]time.Duration{}
	db.calledAt = map[any]time.Duration{}
	db.committers = map[any]*Replica{}
	s.Judge.Clock = db.now
	db.Database = memory.New(memory.Config{Now: db.now, Committed: db.judgeCommit, SitesSaved: s.onDomainsSaved})
	db.reader = db.Open(memory.Options{})
}

func (db *database) judgeCommit(c memory.Commit) {
	if isReplay(c) {
		if len(c.Granted) > 0 {
			db.site.notes.Count(story.FailoverReplayed)
		}
		return
	}
	db.site.Judge.TransactionBegan = db.began[db.site.agenda.Running()]
	db.site.Judge.CallBegan = cmp.Or(db.calledAt[db.site.agenda.Running()], db.site.Judge.TransactionBegan)
	db.site.Judge.Committed(db.judgeRestrictions(c))
}

func (db *database) now() time.Time { return agenda.Date(db.site.agenda.Now() + db.stepped) }

// drawStepDuration returns how long a step takes. The reads of a sweep take no time unless the database is slow.
func (db *database) drawStepDuration(p memory.Point) time.Duration {
	s := db.site
	switch {
	case s.agenda.Now() < db.slowUntil:
		s.notes.Struck(story.SlowStore{})
		return s.dice.UpTo(db.slowBy)
	case p.Call == "Transact", p.Call == "Heartbeat", p.Call == "Set", p.Call == "Enlist", p.Call == "SaveSites", p.Call == "ReadSites" && s.other != nil:
		return s.dice.UpTo(db.pace)
	}
	return 0
}

// shouldFail reports whether a step fails.
func (db *database) shouldFail() bool {
	if db.site.agenda.Now() < db.awayUntil {
		db.site.notes.Struck(story.StoreAway{})
		return true
	}
	if s := db.site; s.agenda.Now() < db.failUntil && s.dice.OneIn(4) {
		s.notes.Struck(story.FailStore{})
		return true
	}
	return false
}

// listLeases lists those that have not ended, of one scope or of all.
func (db *database) listLeases(of scope.Scope) []lease.Lease {
	return must(db.reader.Leases(context.Background(), store.LeaseFilter{Scope: of}))
}

func (db *database) listClosedScopes() []lease.Record {
	const all = 100
	return must(db.reader.Closed(context.Background(), all))
}

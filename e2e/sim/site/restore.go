package site

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
)

// dump is a copy of the database.
type dump struct {
	memory.Snapshot
	at time.Duration // when it was taken, or last put back
}

func (s *Site) dump() { s.database.dump = &dump{s.database.Snapshot(), s.agenda.Now()} }

func (s *Site) restore(v story.Restore) {
	db, ctx := &s.database, context.Background()
	if db.dump == nil {
		return
	}
	how := s.method(v)
	s.notes.Struck(v)
	s.notes.Say("the database of %s is put back: %s", s.Name, how)
	db.Restore(db.dump.Snapshot, how)
	db.dump.at = s.agenda.Now()
	s.Judge.Restored(must(db.reader.Leases(ctx, store.LeaseFilter{Ended: true})), must(db.reader.Sessions(ctx)))
	if v.MaxTTL == 0 {
		return
	}
	s.timing.MaxTTL = v.MaxTTL
	for _, r := range s.replicas {
		r.crash(0)
	}
}

// method chooses the restore that is hardest to notice. A copy of the files need not be noticed unless
// every replica has committed since (DESIGN 5.8).
func (s *Site) method(v story.Restore) memory.Method {
	switch {
	case v.Failover:
		return memory.Failover
	case slices.ContainsFunc(s.replicas, func(r *Replica) bool { return r.renewedAt <= s.database.dump.at }):
		return memory.Dump
	}
	return memory.FileCopy
}

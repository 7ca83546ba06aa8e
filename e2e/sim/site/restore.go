package site

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/domain"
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
	s.store(must(db.reader.ReadSites(ctx)).State)
	if v.MaxTTL == 0 && !v.Forget {
		return
	}
	s.timing.MaxTTL = cmp.Or(v.MaxTTL, s.timing.MaxTTL)
	for _, r := range s.replicas {
		r.crash(0)
	}
	if v.Forget {
		s.forget()
	}
}

// forget loses the outside memory of the domains.
func (s *Site) forget() {
	s.notes.Count(ForgetfulRestore)
	for _, r := range s.replicas {
		r.disk.domains = &inmemory.DomainMemory{} // a call of the dead process may still write the old one
	}
	if s.other != nil {
		s.loseTakeOvers(s.other)
		s.other.loseTakeOvers(s)
	}
}

// loseTakeOvers tells the judge of those that neither database knows any more.
func (s *Site) loseTakeOvers(other *Site) {
	for _, c := range s.taken {
		for _, sc := range c.scopes {
			knows := func(at *Site) bool {
				r := at.stored.Covering(domain.Pattern(sc.String()))
				return r.Last == c.Last || r.Generation > c.Generation
			}
			if !knows(s) && !knows(other) {
				s.Judge.TakeOverLost(sc, c.Generation)
			}
		}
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

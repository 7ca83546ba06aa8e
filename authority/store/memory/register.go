package memory

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/enlist"
)

// Enlist implements store.Store: it registers the replica.
func (s *Store) Enlist(ctx context.Context, inc store.Incarnation) (store.Standing, error) {
	var st store.Standing
	own := enlist.Record{Replica: inc.ID}
	err := s.runWriteWithRetries(ctx, "Enlist", func(c *call) (err error) {
		own.Commits = s.ackedCommits(inc.ID) + 1
		st, err = c.registerReplica(inc, own.Commits)
		own.Authority = c.AuthorityID()
		return err
	})
	if err != nil {
		return store.Standing{}, err
	}
	own.Generation, own.At, own.Longest = st.Generation, st.Now, st.Longest
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.own = own
	s.saveMarker()
	return st, nil
}

func (c *call) registerReplica(inc store.Incarnation, commits int64) (store.Standing, error) {
	last, first := c.store.lastMarker(), c.store.own.Replica == ""
	if err := c.lockEveryScope(); err != nil {
		return store.Standing{}, err
	}
	if err := c.lockRows(lockRoster, ""); err != nil {
		return store.Standing{}, err
	}
	if err := c.runHook(Point{Step: StepLocked}, store.ErrUnavailable); err != nil {
		return store.Standing{}, err
	}
	d, err := enlist.Decide(c.registrationFacts(inc, last.Replica), inc, last, first)
	if err != nil {
		return store.Standing{}, err
	}
	since, err := c.commitDataLoss(inc, d)
	if err != nil {
		return store.Standing{}, err
	}
	if d.Standing.Cut {
		d.Standing.DataLoss = store.NewDataLoss(inc, d.Standing, since)
		c.clearReportTimes()
	}
	if d.Authority != c.AuthorityID() {
		c.cfg.Authority = d.Authority
	}
	c.saveAuthority(d)
	c.saveReplicas(inc, d.Standing, commits)
	return d.Standing, nil
}

// registrationFacts reads what the decision needs. former is the replica that the restore marker names.
func (db *Database) registrationFacts(inc store.Incarnation, former string) enlist.Found {
	a := db.authority
	f := enlist.Found{Standing: db.replicaStatus(), Authority: db.AuthorityID(), Stored: a.registeredWith, UnsureAt: a.unsureAt}
	f.CutAt, f.Pausing, f.ReclaimsIn, f.Silence.Stored = a.cutAt, a.pausing, a.reclaimsIn, a.longest
	f.DataLoss = a.dataLoss
	for _, s := range db.sessions.rows {
		f.Silence.Sessions = max(f.Silence.Sessions, s.TTL+max(s.LockDelay, inc.LockDelay))
	}
	for _, r := range db.replicas.rows {
		f.Silence.Replicas = max(f.Silence.Replicas, r.longest)
		if r.id != inc.ID && f.Now.Sub(r.renewedAt).Abs() < inc.Live {
			f.Others++
		}
		if r.id == former {
			f.Commits = &r.commits
		} else if f.Newest == nil || r.renewedAt.After(*f.Newest) {
			f.Newest = &r.renewedAt
		}
	}
	return f
}

// commitDataLoss commits the changes that a data loss makes to the scopes and leases. Without a
// data loss it commits no change. It returns store.EarliestOpenLoss.
func (c *call) commitDataLoss(inc store.Incarnation, d enlist.Decision) (since time.Time, err error) {
	st := d.Standing
	l := store.Loaded{Now: st.Now, Generation: st.Generation, Identity: st.Identity}
	if !st.Cut || inc.Forget == nil {
		return since, c.decideAndCommit(store.Batch{}, l, func(store.Loaded) (store.Changes, error) { return store.Changes{}, nil })
	}
	for sc, rec := range c.scopes.rows {
		if rec.Epoch > 0 || rec.Forgotten {
			c.loadScope(&l, sc.ID(), sc)
		}
	}
	if l.Sessions, err = c.lockSessions(holderSessions(c.held.rows)); err != nil {
		return since, err
	}
	since = store.EarliestOpenLoss(st.DataLoss, l.OpenCut())
	err = c.decideAndCommit(store.Batch{}, l, func(l store.Loaded) (store.Changes, error) { return inc.Forget(l, d.Why) })
	if err == nil && !since.IsZero() {
		c.postponeSessionEnds(since, st.Now)
	}
	return since, err
}

// postponeSessionEnds lets the sessions that have ended between two times end at the later one.
func (r *records) postponeSessionEnds(since, to time.Time) {
	for _, s := range r.sessions.cloneRows(r.sessions.scan(matchAll)) {
		if !s.EndedAt.Before(since) && s.EndedAt.Before(to) {
			s.EndedAt = to
			r.sessions.put(s)
		}
	}
}

func (r *records) saveAuthority(d enlist.Decision) {
	a, st := &r.authority, d.Standing
	a.generation, a.registeredWith, a.longest = st.Generation, st.Identity, st.Longest
	a.cutAt, a.unsureAt, a.pausing, a.reclaimsIn = d.CutAt, d.UnsureAt, st.Pausing, st.ReclaimsIn
	a.dataLoss = st.DataLoss
	if st.Switchover {
		a.switchover = ""
	}
}

func (db *Database) saveReplicas(inc store.Incarnation, st store.Standing, commits int64) {
	now := db.now()
	for _, r := range db.replicas.scan(matchAll) {
		if r.id != inc.ID && (st.Cut || now.Sub(r.renewedAt) > enlist.Kept(inc)) {
			db.replicas.delete(r)
		} else if st.Raised {
			kept := *r
			if kept.checkIn = ""; st.Switchover {
				kept.commits += enlist.Skipped
			}
			db.replicas.put(kept)
		}
	}
	stored, exists := db.replicas.get(inc.ID)
	if !exists && inc.Joins {
		stored.membership = store.Joining
	}
	stored.id, stored.renewedAt, stored.commits, stored.longest = inc.ID, now, max(stored.commits, commits), inc.Silence()
	db.replicas.put(stored)
}

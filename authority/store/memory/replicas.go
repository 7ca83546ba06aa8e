package memory

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/restorecheck"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

// switchoverWindow is how long PrepareSwitchover holds.
const switchoverWindow = 10 * time.Minute

// authorityRow is what the database knows of its own history.
type authorityRow struct {
	generation           epoch.Generation
	registeredWith       store.Identity
	dataLossAt, unsureAt time.Time
	dataLoss             *lease.DataLoss
	pausing              bool
	reclaimsIn           epoch.Generation
	longest              time.Duration
	clockSteps           int64
	switchover           string
	switchoverAt         time.Time
	sites                sitesRow
	replication          replicationRow
	servedTime           string
}

// replicaRow is the row of an incarnation.
type replicaRow struct {
	id        string
	renewedAt time.Time
	commits   int64
	longest   time.Duration

	membership store.Membership
	joins      int64
	checkIn    string

	mark       domain.Mark
	attendedAt time.Time
}

// Outside is the restore marker of a replica: the file that outlives its process. The zero value
// is a missing file, and a copy of the value is a copy of the file.
type Outside struct{ record restorecheck.Record }

func (db *Database) replicaStatus() store.ReplicaStatus {
	a, now := &db.authority, db.now()
	return store.ReplicaStatus{
		Now:        now,
		Generation: a.generation,
		Domains:    a.sites.version,
		Identity:   db.identity,
		Longest:    a.longest,
		ClockSteps: a.clockSteps,
		Switchover: a.switchover != "" && now.Sub(a.switchoverAt).Abs() < switchoverWindow,
	}
}

func (s *Store) Renew(ctx context.Context, inc store.Incarnation) (store.ReplicaStatus, error) {
	var st store.ReplicaStatus
	var mine replicaRow
	err := s.runWrite(ctx, "Renew", func(c *call) (err error) {
		mine, st, err = c.lockAndCountCommit(inc.ID)
		if mine.id != "" {
			c.replicas.put(mine)
		}
		return err
	})
	if err != nil || mine.id == "" {
		return zeroOnError(st, err)
	}
	s.recordAckedCommit(mine)
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.own.Generation = st.Generation
	s.own.At = st.Now
	s.own.Longest = st.Longest
	s.saveMarker()
	return st, nil
}

// lockAndCountCommit locks the row of a replica, and returns it with one more commit. It returns a zero
// row when the replica status says Missing or Behind.
func (c *call) lockAndCountCommit(replica string) (replicaRow, store.ReplicaStatus, error) {
	if err := c.lockRows(lockReplica, replica); err != nil {
		return replicaRow{}, store.ReplicaStatus{}, err
	}
	row, exists := c.replicas.get(replica)
	st := c.replicaStatus()
	st.Missing, st.Behind = !exists, exists && (row.commits < c.store.ackedCommits(replica) || !row.membership.MayServe())
	if st.Missing || st.Behind {
		return replicaRow{}, st, nil
	}
	row.commits, row.renewedAt = row.commits+1, st.Now
	return row, st, nil
}

// checkCommits fails if the database lacks commits that were acknowledged to this process. It
// counts none.
func (c *call) checkCommits() error {
	if row, _ := c.replicas.get(c.store.own.Replica); row.commits < c.store.own.Commits {
		return store.ErrBehind
	}
	return nil
}

// checkMayServe is checkCommits, and also fails for a replica that is not admitted.
func (c *call) checkMayServe() error {
	if row, _ := c.replicas.get(c.store.own.Replica); !row.membership.MayServe() {
		return store.ErrBehind
	}
	return c.checkCommits()
}

// ackedCommits is how many commits of a replica were acknowledged to this process.
func (s *Store) ackedCommits(replica string) int64 {
	if s.own.Replica != replica {
		return 0
	}
	return s.own.Commits
}

func (s *Store) recordAckedCommit(mine replicaRow) {
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	if s.own.Replica == mine.id {
		s.own.Commits = max(s.own.Commits, mine.commits)
	}
}

func (s *Store) saveMarker() {
	if s.opts.Outside != nil && s.own.Replica != "" && !s.closed {
		s.opts.Outside.record = s.own
	}
}

// lastMarker returns what this process knows of the database or, before its first registration, what
// the restore marker has.
func (s *Store) lastMarker() restorecheck.Record {
	if s.own.Replica == "" && s.opts.Outside != nil {
		return s.opts.Outside.record
	}
	return s.own
}

func (s *Store) EndPause(ctx context.Context, g epoch.Generation) error {
	return s.runWrite(ctx, "EndPause", func(c *call) error {
		c.authority.pausing = c.authority.pausing && c.authority.generation != g
		return nil
	})
}

func (s *Store) PrepareSwitchover(ctx context.Context, nonce string) error {
	return s.runWrite(ctx, "PrepareSwitchover", func(c *call) error {
		c.authority.switchover, c.authority.switchoverAt = nonce, c.now()
		return nil
	})
}

// RegisterReplica implements store.Store: it registers the replica.
func (s *Store) RegisterReplica(ctx context.Context, inc store.Incarnation) (store.ReplicaStatus, error) {
	var st store.ReplicaStatus
	own := restorecheck.Record{Replica: inc.ID}
	err := s.runWriteWithRetries(ctx, "RegisterReplica", func(c *call) (err error) {
		own.Commits = s.ackedCommits(inc.ID) + 1
		st, err = c.registerReplica(inc, own.Commits)
		own.Authority = c.AuthorityID()
		return err
	})
	if err != nil {
		return store.ReplicaStatus{}, err
	}
	own.Generation = st.Generation
	own.At = st.Now
	own.Longest = st.Longest
	s.db.mu.Lock()
	defer s.db.mu.Unlock()
	s.own = own
	s.saveMarker()
	return st, nil
}

func (c *call) registerReplica(inc store.Incarnation, commits int64) (store.ReplicaStatus, error) {
	last, first := c.store.lastMarker(), c.store.own.Replica == ""
	if err := c.lockEveryScope(); err != nil {
		return store.ReplicaStatus{}, err
	}
	if err := c.lockRows(lockRoster, ""); err != nil {
		return store.ReplicaStatus{}, err
	}
	if err := c.runHook(Point{Step: StepLocked}, store.ErrUnavailable); err != nil {
		return store.ReplicaStatus{}, err
	}
	d, err := restorecheck.Decide(c.registrationFacts(inc, last.Replica), inc, last, first)
	if err != nil {
		return store.ReplicaStatus{}, err
	}
	since, err := c.commitDataLoss(inc, d)
	if err != nil {
		return store.ReplicaStatus{}, err
	}
	if d.Status.MayHaveLostData {
		d.Status.DataLoss = store.NewDataLoss(inc, d.Status, since)
		store.DeferIdleScopes(d.Status.DataLoss, d.Status.Generation, c.authority.sites.state, d.Why)
		c.clearReportTimes()
	}
	if d.Authority != c.AuthorityID() {
		c.cfg.Authority = d.Authority
	}
	c.saveAuthority(d)
	c.saveReplicas(inc, d.Status, commits)
	return d.Status, nil
}

// registrationFacts reads what the decision needs. former is the replica that the restore marker names.
func (db *Database) registrationFacts(inc store.Incarnation, former string) restorecheck.Found {
	a := db.authority
	f := restorecheck.Found{ReplicaStatus: db.replicaStatus(), Authority: db.AuthorityID(), Stored: a.registeredWith, UnsureAt: a.unsureAt}
	f.DataLossAt = a.dataLossAt
	f.Pausing = a.pausing
	f.ReclaimsIn = a.reclaimsIn
	f.Silence.Stored = a.longest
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
func (c *call) commitDataLoss(inc store.Incarnation, d restorecheck.Decision) (since time.Time, err error) {
	st := d.Status
	l := store.Loaded{Now: st.Now, Generation: st.Generation, Identity: st.Identity}
	if !st.MayHaveLostData || inc.Forget == nil {
		return since, c.decideAndCommit(store.Batch{}, l, func(store.Loaded) (store.Changes, error) { return store.Changes{}, nil })
	}
	isHeld := map[scope.Scope]bool{}
	for _, held := range c.held.rows {
		isHeld[held.Scope] = true
	}
	for sc, rec := range c.scopes.rows {
		isInUse := isHeld[sc] || rec.Queued > 0
		if isInUse || rec.State != lease.Open || sc.Kind() == scope.Device {
			c.loadScope(&l, sc.ID(), sc)
		}
	}
	if l.Sessions, err = c.lockSessions(holderSessions(c.held.rows)); err != nil {
		return since, err
	}
	since = store.EarliestOpenLoss(st.DataLoss, l.OpenDataLoss())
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

func (r *records) saveAuthority(d restorecheck.Decision) {
	a, st := &r.authority, d.Status
	a.generation = st.Generation
	a.registeredWith = st.Identity
	a.longest = st.Longest
	a.dataLossAt = d.DataLossAt
	a.unsureAt = d.UnsureAt
	a.pausing = st.Pausing
	a.reclaimsIn = st.ReclaimsIn
	a.dataLoss = st.DataLoss
	if st.Switchover {
		a.switchover = ""
	}
}

func (db *Database) saveReplicas(inc store.Incarnation, st store.ReplicaStatus, commits int64) {
	now := db.now()
	for _, r := range db.replicas.scan(matchAll) {
		if r.id != inc.ID && (st.MayHaveLostData || now.Sub(r.renewedAt) > restorecheck.Kept(inc)) {
			db.replicas.delete(r)
		} else if st.Raised {
			kept := *r
			kept.checkIn = ""
			if st.Switchover {
				kept.commits += restorecheck.Skipped
			}
			db.replicas.put(kept)
		}
	}
	stored, exists := db.replicas.get(inc.ID)
	if !exists && inc.Joins {
		stored.membership = store.Joining
	}
	stored.id = inc.ID
	stored.renewedAt = now
	stored.commits = max(stored.commits, commits)
	stored.longest = inc.Silence()
	db.replicas.put(stored)
}

func (s *Store) ReadRoster(ctx context.Context) (store.Roster, error) {
	return s.runRead(ctx, "ReadRoster", func(*Database) store.Roster {
		r := s.roster()
		if s.own.Replica == "" { // two processes never share a marker here
			r.Ended = s.lastMarker().Replica
		}
		return r
	})
}

func (s *Store) roster() store.Roster {
	return store.Roster{
		ReplicaStatus: s.db.replicaStatus(),
		Registered:    s.db.authority.registeredWith,
		Acknowledged:  s.own.Commits,
		Replicas: mapSlice(s.db.replicas.scan(matchAll), func(r *replicaRow) store.ReplicaRow {
			return store.ReplicaRow{ID: r.id, Membership: r.membership, Joins: r.joins, Commits: r.commits, RenewedAt: r.renewedAt, CheckIn: r.checkIn}
		}),
	}
}

func (s *Store) ChangeRoster(ctx context.Context, change func(store.Roster) []store.ReplicaRow) error {
	return s.runWrite(ctx, "ChangeRoster", func(c *call) error {
		if err := c.lockRows(lockRoster, ""); err != nil {
			return err
		}
		var changed []store.ReplicaRow
		roster := s.roster()
		c.runUnlocked(func() { changed = change(roster) })
		if err := c.lockRows(lockReplica, mapSlice(changed, func(r store.ReplicaRow) string { return r.ID })...); err != nil {
			return err
		}
		if err := c.runHook(Point{Step: StepCommit}, store.ErrOutcomeUnknown); err != nil {
			return err
		}
		for _, r := range changed {
			row, _ := c.replicas.get(r.ID)
			row.membership = r.Membership
			row.joins = r.Joins
			row.checkIn = r.CheckIn
			row.commits = max(row.commits, r.Commits)
			c.replicas.put(row)
		}
		return nil
	})
}

func (s *Store) ReadDataLoss(ctx context.Context) (*lease.DataLoss, error) {
	return s.runRead(ctx, "ReadDataLoss", func(db *Database) *lease.DataLoss { return db.authority.dataLoss })
}

func (s *Store) UpdateDataLoss(ctx context.Context, d lease.DataLoss) error {
	d.Tenants = slices.Clone(d.Tenants)
	return s.runWrite(ctx, "UpdateDataLoss", func(c *call) error {
		if c.authority.dataLossAt.Equal(d.At) {
			c.authority.dataLoss = &d
		}
		return nil
	})
}

func (s *Store) CountClockStep(ctx context.Context) (count int64, err error) {
	err = s.runWrite(ctx, "CountClockStep", func(c *call) error {
		c.authority.clockSteps++
		count = c.authority.clockSteps
		return nil
	})
	return zeroOnError(count, err)
}

func (s *Store) ReadServedTime(ctx context.Context, limit int) (store.ServedTimeRecords, error) {
	return s.runRead(ctx, "ReadServedTime", func(db *Database) store.ServedTimeRecords {
		holds := map[string]bool{}
		for _, l := range db.leases.scan(func(l *lease.Lease) bool { return l.State != lease.Ended }) {
			holds[l.Session] = true
		}
		now := db.now()
		expired := slices.Concat(
			db.sessions.scan(func(s *lease.Session) bool { return !s.ExpiresAt.After(now) && holds[s.ID] }),
			db.sessions.scan(func(s *lease.Session) bool { return !s.ExpiresAt.After(now) && !holds[s.ID] && isOpen(s) }))
		r := store.ServedTimeRecords{Text: db.authority.servedTime, Timeline: db.identity.Timeline, Expired: map[string]time.Time{}}
		for _, s := range expired[:min(limit, len(expired))] {
			r.Expired[s.ID] = s.ExpiresAt
		}
		return r
	})
}

func (s *Store) SaveServedTime(ctx context.Context, text string) error {
	return s.runWrite(ctx, "SaveServedTime", func(c *call) error {
		c.authority.servedTime = text
		return nil
	})
}

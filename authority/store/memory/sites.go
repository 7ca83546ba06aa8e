package memory

import (
	"cmp"
	"context"
	"maps"
	"sort"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/scope"
)

// sitesRow holds the sites and domains. Copies of it share what it points to, so nothing changes in place.
type sitesRow struct {
	version string
	state   domain.State
	heard   map[string]time.Time
}

func (s *Store) ReadSites(ctx context.Context) (store.SiteRecords, error) {
	var r store.SiteRecords
	err := s.runTransaction(ctx, "ReadSites", store.ErrUnavailable, func(c *call) error {
		a := &c.authority
		r = store.SiteRecords{ReplicaStatus: c.replicaStatus(), State: a.sites.state, Heard: map[string]time.Time{}}
		r.DataLossAt, r.Pausing = a.dataLossAt, a.pausing
		maps.Copy(r.Heard, a.sites.heard)
		return c.checkCommits()
	})
	return zeroOnError(r, err)
}

func (s *Store) SaveSites(ctx context.Context, change store.SiteChange) error {
	var mine replicaRow
	err := s.runWrite(ctx, "SaveSites", func(c *call) (err error) {
		if err := c.lockEveryScope(); err != nil {
			return err
		}
		var st store.ReplicaStatus
		mine, st, err = c.lockAndCountCommit(s.own.Replica)
		switch {
		case err != nil:
			return err
		case mine.id == "" && s.own.Replica != "":
			return store.ErrBehind
		case st.Domains != change.Read.Domains || st.Generation != change.Read.Generation || st.Identity != change.Read.Identity:
			return store.ErrSitesChanged
		}
		if err := c.runHook(Point{Step: StepCommit}, store.ErrOutcomeUnknown); err != nil {
			return err
		}
		c.authority.sites.version, c.authority.sites.state = change.Version, change.State
		c.audit.add(change.Audit...)
		if mine.id != "" {
			c.replicas.put(mine)
		}
		if c.cfg.SitesSaved != nil {
			c.cfg.SitesSaved(change.State)
		}
		return nil
	})
	if err == nil {
		s.recordAckedCommit(mine)
	}
	return err
}

func (s *Store) Attend(ctx context.Context, replica string, m domain.Mark) (store.Attendance, error) {
	var a store.Attendance
	err := s.runWrite(ctx, "Attend", func(c *call) error {
		if err := c.lockRows(lockReplica, replica); err != nil {
			return err
		}
		mine, ok := c.replicas.get(replica)
		if !ok {
			return store.ErrBehind
		}
		now := c.now()
		mine.mark, mine.attendedAt = domain.Mark{In: m.In, Renewals: max(m.Renewals, mine.mark.Renewals)}, now
		c.replicas.put(mine)
		a = store.Attendance{Generation: c.authority.generation, Domains: c.authority.sites.version}
		for _, r := range c.replicas.scan(func(r *replicaRow) bool { return r.id != replica }) {
			at, attended := r.attendedAt, !r.attendedAt.IsZero()
			if !attended {
				at = r.renewedAt
			}
			a.Add(domain.Other{ID: r.id, Mark: r.mark, Age: now.Sub(at)}, attended)
		}
		return nil
	})
	return zeroOnError(a, err)
}

func (s *Store) HeardFrom(ctx context.Context, site string) error {
	return s.runWrite(ctx, "HeardFrom", func(c *call) error {
		heard := map[string]time.Time{}
		maps.Copy(heard, c.authority.sites.heard)
		heard[site] = c.now()
		c.authority.sites.heard = heard
		return nil
	})
}

// changeRow marks a scope whose ordinal has changed, or an idempotency record that has had an outcome.
type changeRow struct {
	id       [32]byte
	scope    scope.Scope // zero: id is that of an idempotency record
	pending  bool        // it needs a new position
	position int64
	lowered  int64
}

// replicationRow has the single values of store.Replication.
type replicationRow struct {
	head            int64
	version, copies string
}

func (r *records) createChangeTable() {
	t := newTable(func(c *changeRow) [32]byte { return c.id }, compareHashes, shallowCopy)
	r.changes = t
	r.pendingChanges = newPartialIndex(t, func(c *changeRow) bool { return c.pending }, t.order)
	r.numberedChanges = newPartialIndex(t, func(c *changeRow) bool { return c.position > 0 }, func(a, b *changeRow) int { return cmp.Compare(a.position, b.position) })
}

func (db *Database) putScope(rec lease.Record) {
	before, _ := db.scopes.get(rec.Scope)
	hasOtherSuccess := before.Ordinal != rec.Ordinal || before.OrdinalEpoch != rec.OrdinalEpoch
	if hasOtherSuccess || before.Lowering != rec.Lowering || before.Started != rec.Started {
		db.markChanged(rec.Scope.ID(), rec.Scope, rec.Ordinal < before.Ordinal)
	}
	db.scopes.put(rec)
}

func (db *Database) putKey(rec idempotency.Record) {
	if rec.State.Terminal() {
		db.markChanged(rec.Name.ID(), scope.Scope{}, false)
	}
	db.keys.put(rec)
}

func (db *Database) markChanged(id [32]byte, s scope.Scope, lowered bool) {
	row, _ := db.changes.get(id)
	row.id = id
	row.scope = s
	row.pending = true
	if lowered {
		row.lowered = max(db.authority.replication.head, 1)
	}
	db.changes.put(row)
}

// pruneChanges deletes the rows of idempotency records that were deleted.
func (db *Database) pruneChanges(limit int) {
	db.changes.prune(limit, func(c *changeRow) bool { return c.scope.IsZero() && db.keys.rows[c.id] == nil })
}

func (s *Store) ChangesAfter(ctx context.Context, after int64, limit int) (store.ChangePage, error) {
	var page store.ChangePage
	err := s.runWrite(ctx, "ChangesAfter", func(c *call) error {
		head := &c.authority.replication.head
		*head = max(*head, int64(c.authority.generation)<<epoch.CounterBits, 1) + 1
		for _, row := range c.changes.cloneRows(firstN(c.pendingChanges.rows, limit)) {
			*head++
			row.pending, row.position = false, *head
			c.changes.put(row)
		}
		rows := c.numberedChanges.rows
		rows = rows[sort.Search(len(rows), func(i int) bool { return rows[i].position > after }):]
		page = store.NewChangePage(mapSlice(firstN(rows, limit), c.readChangedRecord), limit, *head, len(c.pendingChanges.rows) > 0)
		return nil
	})
	return zeroOnError(page, err)
}

func (db *Database) readChangedRecord(row *changeRow) store.ChangedRecord {
	rec, _ := db.scopes.get(row.scope)
	key, _ := db.keys.get(row.id)
	return store.ChangedRecord{Position: row.position, Scope: row.scope, Ordinal: rec.Ordinal, LoweredAt: row.lowered, OrdinalState: rec.OrdinalState(), Key: key}
}

func (s *Store) ReadCopies(ctx context.Context) (version, text string, err error) {
	row, err := s.runRead(ctx, "ReadCopies", func(db *Database) replicationRow { return db.authority.replication })
	return row.version, row.copies, err
}

func (s *Store) SaveCopies(ctx context.Context, read, version, text string) error {
	return s.runWrite(ctx, "SaveCopies", func(c *call) error {
		row := &c.authority.replication
		if row.version != read {
			return store.ErrCopiesChanged
		}
		row.version, row.copies = version, text
		return nil
	})
}

package memory

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// commandRow is the stored result of a command.
type commandRow struct {
	store.Stored
	key string
	at  time.Time
}

func commandKey(c store.Command) string { return c.Principal + "\x00" + c.ID }

func (s *Store) Transact(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	_, err := s.TransactCounted(ctx, b, decide)
	return err
}

func (s *Store) TransactCounted(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) (int64, error) {
	var mine replicaRow
	err := s.runWriteWithRetries(ctx, "Transact", func(c *call) error {
		l := loader{call: c, batch: b, ids: mapSlice(b.Scopes, scope.Scope.ID)}
		if err := l.loadBatch(); err != nil {
			return err
		}
		if err := c.decideAndCommit(b, l.out, decide); err != nil {
			return err
		}
		mine = l.mine
		if mine.id != "" {
			c.replicas.put(mine)
		}
		return nil
	})
	if err == nil {
		s.recordAckedCommit(mine)
	}
	return zeroOnError(mine.commits, err)
}

// decideAndCommit runs the rules, and writes all of their changes or none.
func (c *call) decideAndCommit(b store.Batch, l store.Loaded, decide func(store.Loaded) (store.Changes, error)) error {
	err := c.runHook(Point{Step: StepLoaded}, store.ErrUnavailable)
	if err != nil {
		return err
	}
	var changes store.Changes
	c.runUnlocked(func() { changes, err = decide(l) })
	if err != nil {
		return err
	}
	if err := c.runHook(Point{Step: StepCommit}, store.ErrOutcomeUnknown); err != nil {
		return err
	}
	if err := c.checkConstraints(l, changes); err != nil {
		return err
	}
	c.notifyCommitted(changes)
	c.saveChanges(changes)
	for i, result := range changes.Results {
		cmd := b.Commands[i]
		c.commands.put(commandRow{Digest: cmd.Digest, Result: result, key: commandKey(cmd), at: l.Now})
	}
	return nil
}

// notifyCommitted calls Config.Committed. The records do not have the changes yet.
func (db *Database) notifyCommitted(changes store.Changes) {
	if db.cfg.Committed == nil {
		return
	}
	commit := Commit{Changes: changes}
	for _, l := range changes.Leases {
		before := db.leases.rows[l.ID]
		if before == nil {
			commit.Granted = append(commit.Granted, l)
		}
		if !isHeld(&l) && (before == nil || isHeld(before)) {
			commit.Ended = append(commit.Ended, l)
		}
	}
	db.cfg.Committed(commit)
}

func (db *Database) saveChanges(c store.Changes) {
	forEach(c.Scopes, db.putScope)
	forEach(c.Sessions, db.putSession)
	forEach(c.Leases, db.leases.put)
	forEach(c.Evidence, db.putEvidence)
	forEach(c.Reservations, db.putReservation)
	forEach(c.Waiters, db.putWaiter)
	forEach(c.Keys, db.putKey)
	db.audit.add(c.Audit...)
}

// putSession inserts a session, or updates the fields that the SQL stores update.
func (db *Database) putSession(s lease.Session) {
	if old := db.sessions.rows[s.ID]; old != nil {
		s.Node, s.Tenants = old.Node, old.Tenants
		s.BootID, s.LockFile = old.BootID, old.LockFile
		s.TTL, s.Registered = old.TTL, old.Registered
	}
	db.sessions.put(s)
}

func forEach[V any](rows []V, put func(V)) {
	for _, row := range rows {
		put(row)
	}
}

// loader locks and loads what a batch needs, in the order of the Postgres store. Each statement
// sees what was committed when it runs.
type loader struct {
	*call
	batch store.Batch
	ids   []scope.ID // of batch.Scopes
	began time.Time

	out  store.Loaded
	mine replicaRow // with this transaction counted; zero before RegisterReplica
}

func (l *loader) loadBatch() error {
	l.began = l.now()
	for _, statement := range []func() error{l.loadCommands, l.loadScopes, l.loadKeys, l.loadSessions, l.loadFreezes, l.countCommit} {
		if err := statement(); err != nil {
			return err
		}
	}
	l.loadQueues()
	l.loadUnsettled()
	l.loadReservations()
	st := l.replicaStatus()
	l.out.Now = st.Now
	l.out.Generation = st.Generation
	l.out.Identity = st.Identity
	l.out.Switchover = st.Switchover
	l.out.Domains, l.out.ClockSteps = st.Domains, st.ClockSteps
	return nil
}

// loadCommands waits for a transaction with the same ids, and then reads its results (FC-95).
func (l *loader) loadCommands() error {
	if err := l.lockRows(lockCommand, mapSlice(l.batch.Commands, commandKey)...); err != nil {
		return err
	}
	for i, cmd := range l.batch.Commands {
		if row, ok := l.commands.get(commandKey(cmd)); ok {
			putInMap(&l.out.Replayed, i, row.Stored)
		}
	}
	return nil
}

func (l *loader) loadScopes() error {
	if err := l.lockScopes(l.ids); err != nil {
		return err
	}
	for i, sc := range l.batch.Scopes {
		l.loadScope(&l.out, l.ids[i], sc)
	}
	return l.runHook(Point{Step: StepLocked}, store.ErrUnavailable)
}

func (r *records) loadScope(out *store.Loaded, id scope.ID, sc scope.Scope) {
	putInMap(&out.Scopes, id, r.scopeRecord(sc))
	if held := r.heldOfScope.of[sc]; len(held) > 0 {
		putInMap(&out.Leases, id, r.leases.cloneRows(held))
	}
}

// scopeRecord returns the row of a scope. A scope without one is open with epoch 0.
func (r *records) scopeRecord(sc scope.Scope) lease.Record {
	if rec, ok := r.scopes.get(sc); ok {
		return rec
	}
	return lease.Record{Scope: sc, State: lease.Open}
}

func (l *loader) loadKeys() error {
	ids := mapSlice(l.batch.Keys, idempotency.Name.ID)
	if err := l.lockRows(lockKey, mapSlice(ids, idempotency.ID.String)...); err != nil {
		return err
	}
	for _, id := range ids {
		if rec, ok := l.keys.get(id); ok {
			putInMap(&l.out.Keys, id, rec)
		}
	}
	return nil
}

// loadSessions locks the named sessions, and those of the nodes, the holders, the waiters and the
// owners of keys. It misses a session that is opened while it waits, as Postgres does.
func (l *loader) loadSessions() (err error) {
	ids := slices.Clone(l.batch.Sessions)
	for _, name := range l.batch.Nodes {
		ids = append(ids, mapSlice(l.openSessions.of[name], l.sessions.key)...)
	}
	waiters := append(l.waiters.lookup(l.batch.Waiters), l.overdueWaiters()...)
	for _, sc := range l.batch.Scopes {
		ids = append(ids, holderSessions(l.heldOfScope.of[sc])...)
		waiters = append(waiters, l.queueHeads(sc)...)
	}
	for _, w := range waiters {
		ids = append(ids, w.Session)
	}
	for _, k := range l.out.Keys {
		if k.State == idempotency.InProgress {
			ids = append(ids, k.Session)
		}
	}
	l.out.Sessions, err = l.lockSessions(ids)
	return err
}

// lockSessions locks those of the sessions that exist, and reads them afterwards.
func (c *call) lockSessions(ids []string) (map[string]lease.Session, error) {
	ids = mapSlice(c.sessions.lookup(ids), c.sessions.key)
	if err := c.lockRows(lockSession, ids...); err != nil {
		return nil, err
	}
	return c.sessionsByID(ids), nil
}

func (r *records) sessionsByID(ids []string) map[string]lease.Session {
	out := make(map[string]lease.Session, len(ids))
	for _, id := range ids {
		if s, ok := r.sessions.get(id); ok {
			out[id] = s
		}
	}
	return out
}

// holderSessions lists the sessions of leases.
func holderSessions(leases []*lease.Lease) []string {
	return mapSlice(leases, func(l *lease.Lease) string { return l.Session })
}

// countCommit counts the transaction in the row of the replica. It fails if the database lacks
// commits that were acknowledged to this process.
func (l *loader) countCommit() error {
	id := l.store.own.Replica
	if id == "" {
		return nil
	}
	mine, st, err := l.lockAndCountCommit(id)
	if st.Missing || st.Behind {
		return store.ErrBehind
	}
	l.mine = mine
	return err
}

// putInMap adds to a map that may be nil.
func putInMap[K comparable, V any](m *map[K]V, k K, v V) {
	if *m == nil {
		*m = map[K]V{}
	}
	(*m)[k] = v
}

// putReservation inserts a reservation, or updates its mutable fields. One that has ended is never
// changed.
func (r *records) putReservation(p reservation.Reservation) {
	row, exists := r.reservations.get(p.ID)
	if !exists {
		r.reservations.put(p)
	} else if row.On == p.On && (row.State.Alive() || row.State == reservation.Consumed) {
		row.ExpiresAt = p.ExpiresAt
		row.State = p.State
		row.Lease = p.Lease
		row.EndedAt = p.EndedAt
		row.EndedBy = p.EndedBy
		row.EndDetail = p.EndDetail
		r.reservations.put(row)
	}
}

func (l *loader) loadFreezes() error {
	if err := l.lockRows(lockFreeze, slices.Clone(l.batch.Freezes)...); err != nil {
		return err
	}
	for _, p := range l.reservations.lookup(l.batch.Freezes) {
		if p.Kind == reservation.Freeze {
			putInMap(&l.out.Freezes, p.ID, *p)
		}
	}
	return nil
}

func (l *loader) loadReservations() {
	for i, sc := range l.batch.Scopes {
		rows := l.relevantReservations(sc)
		for _, held := range l.heldOfScope.of[sc] {
			rows = append(rows, l.consumedBy.of[held.ID]...)
		}
		if len(rows) > 0 {
			putInMap(&l.out.Reservations, l.ids[i], l.reservations.cloneRows(l.reservations.sortDistinct(rows)))
		}
	}
}

// relevantReservations returns the reservations on a scope, without those that store.Loaded may leave out.
func (l *loader) relevantReservations(sc scope.Scope) []*reservation.Reservation {
	rows := filterRows(l.aliveReservations.rows, func(p *reservation.Reservation) bool { return p.Covers(sc) })
	if len(rows) == 0 || l.batch.Calendar || l.scopeRecord(sc).Queued > 0 {
		return rows
	}
	soon := l.now().Add(store.Soon)
	var next *reservation.Reservation
	for _, p := range rows {
		if p.Kind != reservation.Freeze && p.StartsAt.After(soon) && (next == nil || p.StartsAt.Before(next.StartsAt)) {
			next = p
		}
	}
	return filterRows(rows, func(p *reservation.Reservation) bool {
		inReach := p.Hard && (l.batch.Ahead == 0 || !p.StartsAt.After(soon.Add(l.batch.Ahead)))
		return p == next || inReach || p.State == reservation.Active || p.Kind != reservation.Units || !p.StartsAt.After(soon)
	})
}

func (s *Store) Heartbeat(ctx context.Context, beats []lease.Beat, wait bool) (store.Beats, error) {
	var out store.Beats
	err := s.runWrite(ctx, "Heartbeat", func(c *call) error {
		if wait {
			if err := c.lockRows(lockSession, mapSlice(beats, func(b lease.Beat) string { return b.Session })...); err != nil {
				return err
			}
		}
		if err := c.checkMayServe(); err != nil {
			return err
		}
		f := lease.Facts{Now: c.now(), Generation: c.authority.generation}
		out = store.Beats{Now: f.Now, Identity: c.identity, Pulses: mapSlice(beats, func(b lease.Beat) store.Pulse { return c.applyHeartbeat(f, b) })}
		return nil
	})
	return zeroOnError(out, err)
}

func (c *call) applyHeartbeat(f lease.Facts, b lease.Beat) store.Pulse {
	stored := c.sessions.rows[b.Session]
	if stored == nil {
		return store.Pulse{Answer: lease.Answer{Code: lease.Rejected, Reason: lease.SessionUnknown, Detail: "session " + b.Session}}
	}
	renewed, a := lease.Heartbeat(f, *stored, b)
	if a.Code == lease.Renewed {
		if !c.isLockFree(lockName{lockSession, b.Session}) || f.Now.Before(b.NotBefore) {
			return store.Pulse{Skipped: true}
		}
		c.sessions.put(renewed)
	}
	return store.Pulse{Answer: a}
}

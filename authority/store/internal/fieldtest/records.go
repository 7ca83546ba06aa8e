package fieldtest

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

type namedKind struct {
	name string
	recordKind
}

func listKinds(t *testing.T, s store.Store) []namedKind {
	b := bench{t, s}
	return []namedKind{
		{"scope", b.describeScopes()},
		{"session", b.describeSessions()},
		{"lease", b.describeLeases()},
		{"effect", b.describeEffects()},
		{"waiter", b.describeWaiters()},
		{"reservation", b.describeReservations()},
		{"idempotency key", b.describeKeys()},
		{"audit line", b.describeAuditLines()},
		{"refusal", b.describeRefusals()},
		{"join token", b.describeJoinTokens()},
	}
}

type bench struct {
	t     *testing.T
	store store.Store
}

func (b bench) writeChanges(batch store.Batch, c store.Changes) error {
	return b.store.Transact(b.t.Context(), batch, func(store.Loaded) (store.Changes, error) { return c, nil })
}

func (b bench) loadBatch(batch store.Batch) (loaded store.Loaded, err error) {
	err = b.store.Transact(b.t.Context(), batch, func(l store.Loaded) (store.Changes, error) {
		loaded = l
		return store.Changes{}, nil
	})
	return loaded, err
}

func batchOf(s scope.Scope) store.Batch {
	return store.Batch{Scopes: []scope.Scope{s}, Evidence: true, Calendar: true}
}

// onlyRow returns the zero value unless there is exactly one row.
func onlyRow[T any](rows []T, err error) (row T, _ error) {
	if len(rows) == 1 {
		row = rows[0]
	}
	return row, err
}

func (b bench) describeScopes() storedRecord[lease.Record] {
	return storedRecord[lease.Record]{
		prepare: func(first, second *lease.Record) {
			first.State, second.State = lease.Blocked, lease.Quarantined
			second.Scope = first.Scope
		},
		write: func(r lease.Record) error {
			return b.writeChanges(batchOf(r.Scope), store.Changes{Scopes: []lease.Record{r}})
		},
		read: func(r lease.Record) (lease.Record, error) {
			v, err := b.store.Scope(b.t.Context(), r.Scope)
			return v.Record, err
		},
		load: func(r lease.Record) (lease.Record, error) {
			l, err := b.loadBatch(batchOf(r.Scope))
			return l.Scopes[r.Scope.ID()], err
		},
	}
}

func (b bench) describeSessions() storedRecord[lease.Session] {
	return storedRecord[lease.Session]{
		prepare: func(first, second *lease.Session) {
			first.End, second.End = lease.SessionClosed, lease.SessionRevoked
			second.ID = first.ID
		},
		write: func(s lease.Session) error {
			return b.writeChanges(store.Batch{Sessions: []string{s.ID}}, store.Changes{Sessions: []lease.Session{s}})
		},
		read: func(s lease.Session) (lease.Session, error) {
			l, err := b.loadBatch(store.Batch{Sessions: []string{s.ID}})
			return l.Sessions[s.ID], err
		},
		notUpdated: WithReason("set by the registration", "Node", "Tenants", "BootID", "LockFile", "TTL", "Registered"),
	}
}

func (b bench) writeLease(l lease.Lease) error {
	return b.writeChanges(batchOf(l.Scope), store.Changes{Leases: []lease.Lease{l}})
}

// leases updates every field whose change lease.Validate accepts.
func (b bench) describeLeases() storedRecord[lease.Lease] {
	return storedRecord[lease.Lease]{
		prepare: func(first, second *lease.Lease) {
			PrepareLeases(first, second)
			second.ID = first.ID
			was, is := ListFields(first), ListFields(second)
			for _, path := range ListRejectedChanges(*first, *second) {
				is[path].Set(was[path])
			}
		},
		write: b.writeLease,
		read: func(l lease.Lease) (lease.Lease, error) {
			stored, err := onlyRow(b.store.Leases(b.t.Context(), store.LeaseFilter{Scope: l.Scope, Limit: 2}))
			stored.Labels, stored.OnUncleanEnd = "", "" // the store in memory keeps them
			return stored, err
		},
		load: func(l lease.Lease) (lease.Lease, error) {
			loaded, err := b.loadBatch(batchOf(l.Scope))
			return onlyRow(loaded.Leases[l.Scope.ID()], err)
		},
		notStored: Reasons{"Labels": "each response takes them from the inventory", "OnUncleanEnd": "each response takes it from the policy"},
	}
}

// ListRejectedChanges returns the fields of old that lease.Validate does not allow to take their value in other.
func ListRejectedChanges(old, other lease.Lease) (paths []string) {
	c := lease.Case{Scope: lease.Record{Scope: old.Scope, State: lease.Blocked, Epoch: max(old.Epoch, other.Epoch)}, Leases: []lease.Lease{old}}
	for path, value := range ListFields(&other) {
		changed := old
		ListFields(&changed)[path].Set(value)
		if _, err := lease.Validate(c, lease.Change{Leases: []lease.Lease{changed}}); err != nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// PrepareLeases makes two filled leases valid.
func PrepareLeases(first, second *lease.Lease) {
	first.State, second.State = lease.Live, lease.Draining
	first.Purpose, second.Purpose = lease.Work, lease.Clean
}

func (b bench) describeEffects() storedRecord[lease.Evidence] {
	notUpdated := WithReason("set when the effect starts",
		"Effect.Provider", "Effect.Operation", "Effect.Safety", "Effect.Key", "Effect.Digest", "Effect.StartedAt")
	notStored := JournalOnly()
	notStored["ReportedAt"] = "the store takes it from its clock"
	return storedRecord[lease.Evidence]{
		prepare: func(first, second *lease.Evidence) {
			was, is := &first.Effect, &second.Effect
			was.State, is.State = effect.Unknown, effect.Reconciled
			is.ID, is.Lease = was.ID, was.Lease
			is.Scope, is.Epoch = was.Scope, was.Epoch
			second.Node = first.Node
			require.NoError(b.t, b.writeLease(lease.Lease{
				ID:        was.Lease,
				Scope:     was.Scope,
				Epoch:     was.Epoch,
				Node:      first.Node,
				Purpose:   lease.Work,
				State:     lease.Ended,
				EndedAt:   was.StartedAt,
				Unsettled: true,
			}))
		},
		write: func(e lease.Evidence) error {
			return b.writeChanges(batchOf(e.Effect.Scope), store.Changes{Evidence: []lease.Evidence{e}})
		},
		read:       b.readEffect,
		load:       b.loadEffect,
		notStored:  notStored,
		notUpdated: notUpdated,
	}
}

func (b bench) readEffect(e lease.Evidence) (lease.Evidence, error) {
	return onlyRow(b.store.Effects(b.t.Context(), e.Effect.Scope, 2))
}

func (b bench) loadEffect(e lease.Evidence) (lease.Evidence, error) {
	// A transaction loads no effect that has an outcome.
	if e.Effect.State == effect.Reconciled {
		return b.readEffect(e)
	}
	l, err := b.loadBatch(batchOf(e.Effect.Scope))
	return onlyRow(l.Evidence[e.Effect.Scope.ID()], err)
}

// JournalOnly returns the fields of an effect that never reach the authority.
func JournalOnly() Reasons {
	return WithReason("only the journal of its sidecar decides by it",
		"Effect.Refused", "Effect.Declared", "Effect.Stream", "Effect.Observed", "Effect.Repeats", "Effect.Incomplete", "Effect.CopyOf",
		"Effect.OnlyReads", "Effect.SentNoWrite", "Effect.JudgedBy", "Effect.SavedProbe", "Effect.WriteLeftAt",
		"Effect.Container", "Effect.EngineSocket", "Effect.Steps", "Effect.IsSharedIntent")
}

func (b bench) describeWaiters() storedRecord[waitqueue.Waiter] {
	batch := func(w waitqueue.Waiter) store.Batch { return store.Batch{Scopes: w.Scopes(), Waiters: []string{w.ID}} }
	return storedRecord[waitqueue.Waiter]{
		prepare: func(first, second *waitqueue.Waiter) {
			first.State, second.State = waitqueue.Waiting, waitqueue.Left
			second.ID = first.ID
			first.Covered, second.Covered = false, false // a request loses it when it enters a queue
			second.ScopeRequests[0].Scope = first.ScopeRequests[0].Scope
		},
		write: func(w waitqueue.Waiter) error {
			return b.writeChanges(batch(w), store.Changes{Waiters: []waitqueue.Waiter{w}})
		},
		read: func(w waitqueue.Waiter) (waitqueue.Waiter, error) {
			l, err := b.loadBatch(batch(w))
			return l.Waiters[w.ID], err
		},
	}
}

func (b bench) describeReservations() storedRecord[reservation.Reservation] {
	batch := func(r reservation.Reservation) store.Batch { return batchOf(Must(scope.Parse(r.On))) }
	return storedRecord[reservation.Reservation]{
		prepare: func(first, second *reservation.Reservation) {
			first.Kind, second.Kind = reservation.Units, reservation.Drain
			first.State, second.State = reservation.Pending, reservation.Active
			first.On = "acme/environment:" + first.On
			second.ID, second.On = first.ID, first.On
		},
		write: func(r reservation.Reservation) error {
			return b.writeChanges(batch(r), store.Changes{Reservations: []reservation.Reservation{r}})
		},
		read: func(r reservation.Reservation) (reservation.Reservation, error) {
			l, err := b.loadBatch(batch(r))
			return onlyRow(l.Reservations[batch(r).Scopes[0].ID()], err)
		},
		notUpdated: WithReason("set when it is made", "Kind", "Except", "Owner", "Why", "Cause", "Units", "Hard", "StartsAt"),
	}
}

func (b bench) describeKeys() storedRecord[idempotency.Record] {
	batch := func(r idempotency.Record) store.Batch { return store.Batch{Keys: []idempotency.Name{r.Name}} }
	return storedRecord[idempotency.Record]{
		prepare: func(first, second *idempotency.Record) {
			first.State, second.State = idempotency.Unknown, idempotency.Succeeded
			second.Name = first.Name
		},
		write: func(r idempotency.Record) error {
			return b.writeChanges(batch(r), store.Changes{Keys: []idempotency.Record{r}})
		},
		read: func(r idempotency.Record) (idempotency.Record, error) {
			l, err := b.loadBatch(batch(r))
			return l.Keys[r.Name.ID()], err
		},
	}
}

func (b bench) describeAuditLines() storedRecord[lease.Audit] {
	return storedRecord[lease.Audit]{
		prepare: func(_, _ *lease.Audit) {},
		write: func(a lease.Audit) error {
			return b.writeChanges(store.Batch{}, store.Changes{Audit: []lease.Audit{a}})
		},
		read:       func(a lease.Audit) (lease.Audit, error) { return onlyRow(b.store.Audit(b.t.Context(), a.Scope, 2)) },
		insertOnly: true,
	}
}

func (b bench) describeRefusals() storedRecord[refusal.Record] {
	return storedRecord[refusal.Record]{
		prepare: func(_, _ *refusal.Record) {},
		write:   func(r refusal.Record) error { return b.store.PutRefusals(b.t.Context(), []refusal.Record{r}) },
		read: func(r refusal.Record) (refusal.Record, error) {
			stored, err := b.store.Refusal(b.t.Context(), r.ID())
			if stored == nil {
				return refusal.Record{}, err
			}
			return *stored, err
		},
		insertOnly: true,
	}
}

func (b bench) describeJoinTokens() storedRecord[store.JoinToken] {
	return storedRecord[store.JoinToken]{
		prepare: func(_, _ *store.JoinToken) {},
		write:   func(token store.JoinToken) error { return b.store.PutJoinToken(b.t.Context(), token) },
		read: func(token store.JoinToken) (store.JoinToken, error) {
			all, err := b.store.JoinTokens(b.t.Context())
			return onlyRow(slices.DeleteFunc(all, func(other store.JoinToken) bool { return other.Hash != token.Hash }), err)
		},
		insertOnly: true,
		notStored:  Reasons{"Uses": "the store takes it from UsesLeft", "MadeAt": "the store takes it from its clock"},
	}
}

package memory

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// pageAfterCursor sorts rows in place by their cursors, and returns at most limit of those after a cursor.
func pageAfterCursor[V any](rows []*V, cursor func(V) store.Cursor, order func(a, b store.Cursor) int, after *store.Cursor, limit int) []*V {
	compare := func(a, b store.Cursor) int {
		switch {
		case a.Ended == b.Ended:
			return order(a, b)
		case a.Ended:
			return 1
		}
		return -1
	}
	if after != nil {
		rows = filterRows(rows, func(row *V) bool { return compare(cursor(*row), *after) > 0 })
	}
	slices.SortFunc(rows, func(a, b *V) int { return compare(cursor(*a), cursor(*b)) })
	return applyLimit(rows, limit)
}

func compareNewestFirst(a, b store.Cursor) int {
	return cmp.Or(cmp.Compare(b.Epoch, a.Epoch), b.At.Compare(a.At), cmp.Compare(b.ID, a.ID), bytes.Compare(a.Hash, b.Hash))
}

func compareQueueOrder(a, b store.Cursor) int {
	if a.Ended {
		return compareNewestFirst(a, b)
	}
	return cmp.Or(a.At.Compare(b.At), cmp.Compare(a.ID, b.ID))
}

// matchesHolder reports whether the holder of a filter selects h. Some ids begin with their kind.
func matchesHolder(filter, h lease.Holder) bool {
	return matchesField(filter.Kind, h.Kind) && (matchesField(filter.ID, h.ID) || h.ID == string(filter.Kind)+":"+filter.ID)
}

func (r *records) selectLeases(f store.LeaseFilter) []*lease.Lease {
	rows, scopes := r.held.rows, f.Scopes.OfTenant(f.Tenant)
	if f.ByEpoch() {
		rows = r.leasesOfScope.of[f.Scope]
	} else if f.Ended {
		rows = r.leases.scan(matchAll)
	}
	search := store.ParseSearch(f.Search)
	return filterRows(rows, func(l *lease.Lease) bool {
		isTooNew := !f.AcquiredBefore.IsZero() && l.AcquiredAt.UnixMicro() >= f.AcquiredBefore.UnixMicro()
		if isTooNew {
			return false
		}
		return matchesField(f.Scope, l.Scope) && matchesField(f.Node, l.Node) && matchesField(f.State, l.State) && matchesHolder(f.Holder, l.Holder) &&
			(f.AliveAfter.IsZero() || isHeld(l) || l.EndedAt.UnixMicro() > f.AliveAfter.UnixMicro()) &&
			l.ID >= f.FromID && scopes.Selects(l.Scope.String()) && search.MatchesLease(l)
	})
}

func (s *Store) Leases(ctx context.Context, f store.LeaseFilter) ([]lease.Lease, error) {
	return s.runRead(ctx, "Leases", func(db *Database) []lease.Lease {
		return db.leases.cloneRows(pageAfterCursor(db.selectLeases(f), f.Cursor, compareNewestFirst, f.After, f.Limit))
	})
}

func (s *Store) CountLeases(ctx context.Context, f store.LeaseFilter) (int, error) {
	return s.runRead(ctx, "CountLeases", func(db *Database) int { return len(db.selectLeases(f)) })
}

func (s *Store) LeaseIDBefore(ctx context.Context, id string, n int) (string, error) {
	return s.runRead(ctx, "LeaseIDBefore", func(db *Database) string {
		older := db.leases.scan(func(l *lease.Lease) bool { return id == "" || l.ID < id })
		if len(older) < n {
			return ""
		}
		slices.SortFunc(older, func(a, b *lease.Lease) int { return strings.Compare(b.ID, a.ID) })
		return older[n-1].ID
	})
}

func (s *Store) HeldBySession(ctx context.Context, of store.Selection) (map[string]int, error) {
	return s.runRead(ctx, "HeldBySession", func(db *Database) map[string]int {
		held := map[string]int{}
		for _, l := range db.selectLeases(store.LeaseFilter{Scopes: of}) {
			held[l.Session]++
		}
		return held
	})
}

func (s *Store) CountClosed(ctx context.Context, of store.Selection) (int, error) {
	return s.runRead(ctx, "CountClosed", func(db *Database) int {
		return len(filterRows(db.closedScopes.rows, func(r *lease.Record) bool { return of.Selects(r.Scope.String()) }))
	})
}

func (r *records) selectWaiters(f store.WaiterFilter) []*waitqueue.Waiter {
	rows, scopes := r.waiting.rows, f.Scopes.OfTenant(f.Tenant)
	if f.IDs != nil {
		rows = r.waiters.lookup(f.IDs)
	} else if f.Ended {
		rows = r.waiters.scan(matchAll)
	}
	search := store.ParseSearch(f.Search)
	return filterRows(rows, func(w *waitqueue.Waiter) bool {
		return (f.Ended || isWaiting(w)) && (f.Scope.IsZero() || requestsScope(w, f.Scope)) && matchesField(f.Node, w.Node) && matchesField(f.State, w.State) &&
			w.ID >= f.FromID && (!f.Parked || w.Parked != "") && matchesHolder(f.Holder, w.Holder) && slices.ContainsFunc(w.ScopeRequests, func(a waitqueue.ScopeRequest) bool {
			return scopes.Selects(a.Scope.String()) && search.MatchesWaiter(w, a.Scope)
		})
	})
}

func (s *Store) Waiters(ctx context.Context, f store.WaiterFilter) ([]waitqueue.Waiter, error) {
	return s.runRead(ctx, "Waiters", func(db *Database) []waitqueue.Waiter {
		return db.waiters.cloneRows(pageAfterCursor(db.selectWaiters(f), f.Cursor, compareQueueOrder, f.After, f.Limit))
	})
}

func (s *Store) CountWaiters(ctx context.Context, f store.WaiterFilter) (int, error) {
	return s.runRead(ctx, "CountWaiters", func(db *Database) int { return len(db.selectWaiters(f)) })
}

func (s *Store) Positions(ctx context.Context, requests []string) (map[store.InQueue]int, error) {
	return s.runRead(ctx, "Positions", func(db *Database) map[store.InQueue]int {
		positions := map[store.InQueue]int{}
		for _, w := range filterRows(db.waiters.lookup(requests), isWaiting) {
			for _, sc := range w.Scopes() {
				position := 1
				for _, part := range []store.QueueSection{store.SectionNext, store.SectionParked, store.SectionAside} {
					ahead, _ := slices.BinarySearchFunc(db.waitingAt.of[queuePart{sc, part}], w, compareWaiterKeys)
					position += ahead
				}
				positions[store.InQueue{Request: w.ID, Scope: sc.ID()}] = position
			}
		}
		return positions
	})
}

func (r *records) selectReservations(f store.ReservationFilter) []*reservation.Reservation {
	rows := r.aliveReservations.rows
	if f.Ended {
		rows = r.reservations.scan(matchAll)
	}
	return filterRows(rows, func(p *reservation.Reservation) bool {
		return (f.Ended || !f.Cursor(*p).Ended) && matchesField(f.ID, p.ID) && matchesField(f.Tenant, p.Tenant()) && matchesField(f.Kind, p.Kind) &&
			matchesField(f.On, p.On) && f.Scopes.Selects(p.On)
	})
}

func (s *Store) ListReservations(ctx context.Context, f store.ReservationFilter) ([]reservation.Reservation, error) {
	return s.runRead(ctx, "Promises", func(db *Database) []reservation.Reservation {
		return db.reservations.cloneRows(pageAfterCursor(db.selectReservations(f), f.Cursor, compareNewestFirst, f.After, f.Limit))
	})
}

func (s *Store) CountReservations(ctx context.Context, f store.ReservationFilter) (int, error) {
	return s.runRead(ctx, "CountReservations", func(db *Database) int { return len(db.selectReservations(f)) })
}

func (r *records) selectKeys(f store.KeyFilter) []*idempotency.Record {
	return r.keys.scan(func(k *idempotency.Record) bool {
		return matchesField(f.Tenant, k.Name.Tenant) && (f.Tenants == nil || slices.Contains(f.Tenants, k.Name.Tenant)) &&
			matchesField(f.Operation, k.Name.Operation) && matchesField(f.Attempt, k.Attempt) && (len(f.States) == 0 || slices.Contains(f.States, k.State))
	})
}

func (s *Store) Keys(ctx context.Context, f store.KeyFilter) ([]idempotency.Record, error) {
	return s.runRead(ctx, "Keys", func(db *Database) []idempotency.Record {
		return db.keys.cloneRows(pageAfterCursor(db.selectKeys(f), f.Cursor, compareNewestFirst, f.After, f.Limit))
	})
}

func (s *Store) CountKeys(ctx context.Context, f store.KeyFilter) (int, error) {
	return s.runRead(ctx, "CountKeys", func(db *Database) int { return len(db.selectKeys(f)) })
}

func (s *Store) LastLeases(ctx context.Context, scopes []scope.Scope, n int) (map[scope.Scope][]lease.Lease, error) {
	return s.runRead(ctx, "LastLeases", func(db *Database) map[scope.Scope][]lease.Lease {
		out := make(map[scope.Scope][]lease.Lease, len(scopes))
		for _, sc := range scopes {
			all := db.leasesOfScope.of[sc]
			out[sc] = db.leases.cloneRows(reversed(all[max(len(all)-n, 0):]))
		}
		return out
	})
}

func (s *Store) LastJobs(ctx context.Context, scopes []scope.Scope) (map[scope.Scope][]lease.Lease, error) {
	return s.runRead(ctx, "LastJobs", func(db *Database) map[scope.Scope][]lease.Lease {
		out := make(map[scope.Scope][]lease.Lease, len(scopes))
		for _, sc := range scopes {
			rec, _ := db.scopes.get(sc)
			seen := map[bool]bool{} // by IsNamedSuccess
			var last []*lease.Lease
			for _, l := range slices.Backward(db.leasesOfScope.of[sc]) {
				isLastOfItsKind := store.IsEndedJob(*l) && !seen[l.IsNamedSuccess()]
				if isLastOfItsKind {
					seen[l.IsNamedSuccess()] = true
				}
				if isLastOfItsKind || l.Epoch == rec.OrdinalEpoch {
					last = append(last, l)
				}
			}
			out[sc] = db.leases.cloneRows(last)
		}
		return out
	})
}

func (s *Store) OpenEffects(ctx context.Context) ([]lease.Evidence, error) {
	return s.runRead(ctx, "OpenEffects", func(db *Database) []lease.Evidence {
		return db.effects.cloneRows(db.effects.scan(func(e *lease.Evidence) bool { return e.Unresolved() && db.hasHeldOrUnsettledLease(e) }))
	})
}

func (s *Store) FindScopes(ctx context.Context, of store.Selection, text string, limit int) ([]lease.Record, int, error) {
	search := store.ParseSearch(text)
	found, err := s.runRead(ctx, "FindScopes", func(db *Database) []lease.Record {
		return db.scopes.cloneRows(db.scopes.scan(func(r *lease.Record) bool {
			return r.Epoch > 0 && of.Selects(r.Scope.String()) && search.MatchesText(r.Scope.String())
		}))
	})
	slices.SortFunc(found, func(a, b lease.Record) int { return strings.Compare(a.Scope.String(), b.Scope.String()) })
	return firstN(found, limit), len(found), err
}

func (s *Store) Ordinals(ctx context.Context, of store.Selection, after scope.ID, limit int) ([]lease.Record, error) {
	found, err := s.runRead(ctx, "Ordinals", func(db *Database) []lease.Record {
		return db.scopes.cloneRows(db.scopes.scan(func(r *lease.Record) bool {
			return r.HighestOrdinal() != 0 && of.Selects(r.Scope.String()) && r.Scope.ID().Compare(after) > 0
		}))
	})
	slices.SortFunc(found, func(a, b lease.Record) int { return a.Scope.ID().Compare(b.Scope.ID()) })
	return firstN(found, limit), err
}

func (s *Store) EffectsUnder(ctx context.Context, l lease.Lease, limit int) ([]lease.Evidence, error) {
	return s.runRead(ctx, "EffectsUnder", func(db *Database) []lease.Evidence {
		all := slices.Concat(db.settledEffects.of[l.Scope], db.openEffects.of[l.Scope])
		return db.effects.cloneRows(firstN(reversed(filterRows(all, func(e *lease.Evidence) bool { return e.Effect.Lease == l.ID })), limit))
	})
}

func (s *Store) Usage(ctx context.Context) ([]store.QuotaItem, error) {
	return s.runRead(ctx, "Usage", func(db *Database) (out []store.QuotaItem) {
		for _, l := range db.leases.scan(func(l *lease.Lease) bool { return l.State != lease.Ended && l.Session != "" }) {
			out = append(out, store.QuotaItem{ID: l.ID, Session: l.Session, Tenant: l.Scope.Tenant()})
		}
		for _, w := range db.waiting.rows {
			for _, a := range w.ScopeRequests {
				out = append(out, store.QuotaItem{ID: w.ID, Waits: true, Session: w.Session, Tenant: a.Scope.Tenant()})
			}
		}
		return out
	})
}

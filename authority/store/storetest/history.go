package storetest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// writeHistory stores an ended lease for each edit, on the scope of first and with the epochs after it. It
// returns them with the newest first.
func (b *Bench) writeHistory(t *testing.T, first lease.Lease, edits ...func(*lease.Lease)) []lease.Lease {
	var written []lease.Lease
	for i, edit := range edits {
		l := first
		l.ID = b.nextID("L")
		l.Epoch += epoch.Epoch(i + 1)
		edit(&l)
		written = append(written, l)
	}
	require.NoError(t, b.Store.Transact(t.Context(), batchOn(first.Scope), func(store.Loaded) (store.Changes, error) {
		return store.Changes{Leases: slices.Clone(written)}, nil
	}))
	slices.Reverse(written)
	return written
}

func testLeasePeriod(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	first := b.setLeaseState(t, b.acquireAndClaim(t, scopeNamed(t, "prod"), s), lease.Ended)
	hoursAgo := func(n time.Duration) time.Time { return first.EndedAt.Add(-n * time.Hour) }
	heldFrom := func(from, until time.Duration) func(*lease.Lease) {
		return func(l *lease.Lease) { l.AcquiredAt, l.EndedAt = hoursAgo(from), hoursAgo(until) }
	}
	history := b.writeHistory(t, first, heldFrom(9, 8), heldFrom(7, 5), heldFrom(4, 3))
	late, middle, early := history[0], history[1], history[2]
	held := b.acquireAndClaim(t, scopeNamed(t, "held"), s)

	type f = store.LeaseFilter
	want := newListChecker(t, b.Store.Leases, b.Store.CountLeases)
	want(f{Ended: true, AliveAfter: hoursAgo(6)}, held, late, middle, first)
	want(f{Ended: true, AliveAfter: hoursAgo(2), State: lease.Ended}, first)
	want(f{Ended: true, AcquiredBefore: hoursAgo(4)}, middle, early)
	want(f{Ended: true, AliveAfter: hoursAgo(8), AcquiredBefore: hoursAgo(6)}, middle)
	want(f{Ended: true, AliveAfter: hoursAgo(6), AcquiredBefore: hoursAgo(1), Scope: first.Scope}, late, middle)

	next, err := b.Store.Leases(t.Context(), f{Ended: true, AliveAfter: hoursAgo(6), After: &store.Cursor{ID: late.ID}, Limit: 1})
	require.NoError(t, err)
	require.Equal(t, []lease.Lease{middle}, next)
}

func asJob(result string, ordinal uint64, operation lease.Operation) func(*lease.Lease) {
	return func(l *lease.Lease) {
		l.Marks = lease.Marks{"result": result}
		l.Ordinal = ordinal
		*l = l.MarkOperation(operation)
	}
}

func testLastJobsByKind(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	const success, other, neither = "success", "other", "neither"
	for _, tc := range []struct {
		name string
		edit func(*lease.Lease) // of a successful rollback
		want string
	}{
		{"operation", func(*lease.Lease) {}, success},
		{"ordinal", asJob("succeeded", 1<<63+1, ""), success},
		{"no-slots", func(l *lease.Lease) { l.Slots = []int{} }, success},
		{"last-slot", func(l *lease.Lease) { l.Slots = []int{lease.FirstSharedSlot - 1} }, success},
		{"unnamed", asJob("succeeded", 0, ""), other},
		{"failed", asJob("failed", 7, `"result":"succeeded"`), other},
		{"no-marks", func(l *lease.Lease) { l.Marks = nil }, other},
		{"shared", func(l *lease.Lease) { l.Slots = []int{lease.FirstSharedSlot} }, neither},
		{"check", func(l *lease.Lease) { l.Purpose = lease.Reconcile }, neither},
		{"reset", func(l *lease.Lease) { l.Purpose = lease.Clean }, neither},
		{"keep", func(l *lease.Lease) { l.Holder.Kind = lease.HolderPipeline }, neither},
		{"delegation", func(l *lease.Lease) { l.Holder.Kind = lease.HolderDelegation }, neither},
		{"unclaimed", func(l *lease.Lease) { l.EndReason = lease.Unclaimed }, neither},
		{"running", func(l *lease.Lease) { l.State = lease.Live }, neither},
	} {
		t.Run(tc.name, func(t *testing.T) {
			first := b.setLeaseState(t, b.acquireAndClaim(t, scopeNamed(t, tc.name), s), lease.Ended)
			history := b.writeHistory(t, first, asJob("succeeded", 1, ""), asJob("failed", 2, ""), func(l *lease.Lease) {
				asJob("succeeded", 0, "rollback")(l)
				tc.edit(l)
			})
			last, failed, succeeded := history[0], history[1], history[2]
			want := map[string][]lease.Lease{success: {last, failed}, other: {last, succeeded}, neither: {failed, succeeded}}
			found, err := b.Store.LastJobs(t.Context(), []scope.Scope{first.Scope})
			require.NoError(t, err)
			require.Equal(t, want[tc.want], found[first.Scope])
		})
	}
}

func testLastJobsOfManyScopes(t *testing.T, b *Bench) {
	s := b.openSession(t, "n1", MaxTTL)
	endFirstJob := func(name string) lease.Lease {
		return b.setLeaseState(t, b.acquireAndClaim(t, scopeNamed(t, name), s), lease.Ended)
	}
	recordOrdinal := func(l lease.Lease) {
		require.NoError(t, b.Store.Transact(t.Context(), batchOn(l.Scope), func(in store.Loaded) (store.Changes, error) {
			rec := in.Scopes[l.Scope.ID()]
			rec.Ordinal = l.Ordinal
			rec.OrdinalEpoch = l.Epoch
			return store.Changes{Scopes: []lease.Record{rec}}, nil
		}))
	}
	once := endFirstJob("once")
	never := scopeNamed(t, "never")
	endFirstJob("not-asked-for")
	late := b.writeHistory(t, endFirstJob("late"), asJob("succeeded", 1, ""), asJob("", 2, ""), asJob("failed", 3, ""))
	recordOrdinal(late[1])
	usual := b.writeHistory(t, endFirstJob("usual"), asJob("failed", 1, ""), asJob("succeeded", 2, ""))
	recordOrdinal(usual[0])

	found, err := b.Store.LastJobs(t.Context(), []scope.Scope{once.Scope, never, late[0].Scope, usual[0].Scope, once.Scope})
	require.NoError(t, err)
	require.Empty(t, found[never])
	delete(found, never)
	require.Equal(t, map[scope.Scope][]lease.Lease{once.Scope: {once}, late[0].Scope: late, usual[0].Scope: usual}, found)
}

package storetest

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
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

func testNamedSuccesses(t *testing.T, b *Bench) {
	first := b.setLeaseState(t, b.acquireAndClaim(t, scopeNamed(t, "prod"), b.openSession(t, "n1", MaxTTL)), lease.Ended)
	job := func(result string, ordinal uint64, operation lease.Operation) func(*lease.Lease) {
		return func(l *lease.Lease) {
			l.Marks = lease.Marks{"result": result}
			l.Ordinal = ordinal
			*l = l.MarkOperation(operation)
		}
	}
	onSlots := func(operation lease.Operation, slots ...int) func(*lease.Lease) {
		return func(l *lease.Lease) {
			job("succeeded", 0, operation)(l)
			l.Slots = append([]int{}, slots...)
			l.Exclusive = false
		}
	}
	history := b.writeHistory(t, first,
		job("succeeded", 1<<63+1, ""),
		job("succeeded", 0, "rollback"),
		onSlots("beside"),
		job("succeeded", 0, ""),
		job("failed", 7, `"result":"succeeded"`),
		onSlots("test", lease.FirstSharedSlot),
	)
	beside, rollback, build := history[3], history[4], history[5]
	require.Equal(t, []lease.Lease{beside, rollback, build}, slices.DeleteFunc(history, func(l lease.Lease) bool { return !l.IsNamedSuccess() }))

	type f = store.LeaseFilter
	want := newListChecker(t, b.Store.Leases, b.Store.CountLeases)
	want(f{Scope: first.Scope, Ended: true, NamedSuccess: true}, beside, rollback, build)
	want(f{Scope: first.Scope, Ended: true, NamedSuccess: true, AmongLast: 5}, beside, rollback)
	want(f{Scope: first.Scope, Ended: true, NamedSuccess: true, AmongLast: 3})
}

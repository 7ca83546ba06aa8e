package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

func newSharedRequest(id string) lease.AcquireRequest {
	return lease.AcquireRequest{LeaseID: id, Live: true, Options: lease.RequestOptions{Shared: true}}
}

// holdShared makes a session the holder of a live shared lease.
func (b *testbed) holdShared(session, id string) lease.Lease {
	b.t.Helper()
	a := b.requestLease(session, newSharedRequest(id))
	require.Equal(b.t, lease.Acquired, a.Code, a.Detail)
	require.True(b.t, a.Lease.IsShared())
	require.Equal(b.t, lease.Live, a.Lease.State)
	return *a.Lease
}

// setupWithSharedHolder has the nodes a, b and c. a holds S1.
func setupWithSharedHolder(t *testing.T) (*testbed, lease.Lease) {
	b := setup(t)
	b.registerNodes("a", "b", "c")
	return b, b.holdShared("a", "S1")
}

func TestShared_HoldersRunTogetherAndTakeTurnsWithAnOwner(t *testing.T) {
	t.Parallel()
	b, first := setupWithSharedHolder(t)
	second := b.holdShared("b", "S2")

	b.releaseLease("a", "S1", first.Epoch, lease.Released, 0)
	busy := b.acquireLease("c", "L1")
	require.Equal(t, lease.Busy, busy.Code)
	require.True(t, busy.Holder.Shared)

	b.releaseLease("b", "S2", second.Epoch, lease.Released, 0)
	b.acquireAndClaim("c", "L1")
	require.Equal(t, lease.Busy, b.requestLease("a", newSharedRequest("S3")).Code)
}

func TestShared_NewCapacityAdmitsNoOrdinaryLease(t *testing.T) {
	t.Parallel()
	b, _ := setupWithSharedHolder(t)
	b.policy.Requirement = lease.Capacity
	b.policy.Capacity = 5

	require.Equal(t, lease.Busy, b.acquireLease("b", "L1").Code)
}

func TestShared_WaitsForUnitsOfAFormerCapacity(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a", "b")
	b.policy.Requirement = lease.Capacity
	b.policy.Capacity = 5
	b.acquireAndClaim("a", "L1")
	b.policy.Requirement = lease.Exclusive

	require.Equal(t, lease.Busy, b.requestLease("b", newSharedRequest("S1")).Code)
}

func TestShared_BesideAnOrdinaryLeaseIsAContradiction(t *testing.T) {
	t.Parallel()
	b, held := setupWithSharedHolder(t)
	b.c.Leases = append(b.c.Leases, lease.Lease{ID: "L1", Epoch: held.Epoch - 1, Slots: []int{0}})

	require.Contains(t, b.c.Contradiction(), "S1 is shared")
}

func TestShared_EndBlocksNothing(t *testing.T) {
	t.Parallel()
	loseRunner := func(b *testbed) {
		b.passTimeWithHeartbeats(2*ttl, "b")
		b.settleScope()
	}
	for name, end := range map[string]func(*testbed, lease.Lease){
		"an unknown write": func(b *testbed, l lease.Lease) { b.releaseLease("a", l.ID, l.Epoch, lease.CallerGone, 1) },
		"a lost runner":    func(b *testbed, _ lease.Lease) { loseRunner(b) },
		"a force release": func(b *testbed, l lease.Lease) {
			b.forceRelease(l.Epoch, false)
			loseRunner(b)
		},
		"a surviving process": func(b *testbed, l lease.Lease) {
			report := lease.ResultRequest{Session: "a", Nonce: "a", Lease: l.ID, Epoch: l.Epoch, Survivors: "pid 7"}
			b.applyChange(b.facts.RecordResult(b.policy, b.c, report))
			loseRunner(b)
		},
		"a new policy with a reset": func(b *testbed, _ lease.Lease) {
			b.policy.OnUncleanEnd = lease.CleanAfter
			b.policy.ResetHook = lease.PlainHook
			loseRunner(b)
		},
	} {
		t.Run(name, func(t *testing.T) {
			b, held := setupWithSharedHolder(t)
			end(b, held)
			require.Equal(t, lease.Open, b.c.Scope.State, b.c.Scope.Reason)
			require.Equal(t, lease.Acquired, b.acquireLease("b", "L1").Code)
		})
	}
}

func TestShared_RecordsNoOrdinalAndRunsNoHook(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	r := newSharedRequest("S1")
	r.Ordinal = 7
	held := b.requestLease("a", r).Lease

	release := lease.ReleaseRequest{Ref: b.leaseRef("a", "S1", held.Epoch), Why: lease.Released, Succeeded: true}
	b.applyChange(lease.Release(b.facts, b.policy, b.c, release))

	require.Zero(t, b.c.Scope.Ordinal)
	require.True(t, held.SkipsReset())
}

func TestShared_LeavesTheWarningToTheNextOwner(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a")
	b.c.Scope.UncheckedEnd = "a job was cancelled"

	b.holdShared("a", "S1")

	require.NotEmpty(t, b.c.Scope.UncheckedEnd)
}

func TestShared_IsRefusedByAClosedScopeBesideOtherHolders(t *testing.T) {
	t.Parallel()
	for want, made := range map[lease.Reason]reservation.Reservation{
		lease.ScopeFrozen:   {ID: "p", Kind: reservation.Freeze, Why: "a sale"},
		lease.ScopeReserved: {ID: "p"},
	} {
		t.Run(string(want), func(t *testing.T) {
			b, _ := setupWithSharedHolder(t)
			b.makeReservation(made, time.Second, time.Hour)
			b.advanceClock(2 * time.Second)

			require.Equal(t, want, b.requestLease("b", newSharedRequest("S2")).Reason)
		})
	}
}

func TestShared_IsRefusedWhereItCannotWork(t *testing.T) {
	t.Parallel()
	board, err := scope.Parse("acme/device:board")
	require.NoError(t, err)
	keep := func(b *testbed, r *lease.AcquireRequest) {
		r.Lineage = "pipeline"
		kept := lease.Lease{ID: "K", Slots: []int{0}, Exclusive: true, State: lease.Live, Purpose: lease.Work, Lineage: r.Lineage}
		kept.Holder = lease.Holder{Kind: lease.HolderPipeline, ID: r.Lineage}
		kept.MaxUntil = b.facts.Now.Add(time.Hour)
		b.c.Leases = []lease.Lease{kept}
	}
	for want, change := range map[string]func(*testbed, *lease.AcquireRequest){
		"a device":              func(b *testbed, _ *lease.AcquireRequest) { b.c.Scope.Scope = board },
		"has a capacity":        func(b *testbed, _ *lease.AcquireRequest) { b.policy.Requirement = lease.Capacity },
		"all jobs run side":     func(b *testbed, _ *lease.AcquireRequest) { b.policy.Requirement = lease.None },
		"`mode: queue`":         func(b *testbed, _ *lease.AcquireRequest) { b.policy.Mode = lease.ModeAllowParallel },
		"on_unclean_end: clean": func(b *testbed, _ *lease.AcquireRequest) { b.policy.OnUncleanEnd = lease.CleanAfter },
		"confirm: per-effect":   func(b *testbed, _ *lease.AcquireRequest) { b.policy.ConfirmEach = true },
		"leave that mode out":   func(_ *testbed, r *lease.AcquireRequest) { r.Beside = true },
		"add --if-kept":         keep,
	} {
		t.Run(want, func(t *testing.T) {
			b := setup(t)
			b.registerNodes("a")
			r := newSharedRequest("S1")
			r.Session = "a"
			r.Purpose = lease.Work
			change(b, &r)

			refusal := lease.Admissible(b.policy, b.c, r)

			require.NotNil(t, refusal)
			require.Equal(t, lease.InvalidRequest, refusal.Reason)
			require.Contains(t, refusal.Detail, want)
		})
	}
}

func TestShared_LostGrantReturnsBesideOtherSharedLeases(t *testing.T) {
	t.Parallel()
	b, first := setupWithSharedHolder(t)
	lost := first
	lost.ID = "S2"
	lost.Session = "b"
	lost.Node = "b"
	lost.Epoch++
	lost.Slots = []int{first.Slots[0] + 1}
	b.loseData(true)
	b.facts.Failover = true

	require.Equal(t, lease.Claimed, b.reclaimLost(lost).Code)
	require.Len(t, b.c.Leases, 2)
}

func TestShared_LostGrantEndsAnOrdinaryPredecessor(t *testing.T) {
	t.Parallel()
	_, shared := setupWithSharedHolder(t)
	b, lost := setupWithLostGrant(t)
	lost.Slots = shared.Slots
	lost.Exclusive = false
	b.c.Leases[0].Exclusive = false // as under a former capacity

	require.Equal(t, lease.Claimed, b.reclaimLost(lost).Code)
	require.Equal(t, lease.Lost, b.reclaimLease("a", lost.Epoch-1).Code)
}

func TestShared_ForceReleaseEndsOnlyTheNamedHolder(t *testing.T) {
	t.Parallel()
	b, first := setupWithSharedHolder(t)
	second := b.holdShared("b", "S2")

	wrong := b.forceRelease(second.Epoch+9, false)
	require.Equal(t, lease.WrongEpoch, wrong.Reason)
	require.Contains(t, wrong.Detail, "the scope has 2 holders")

	b.forceRelease(first.Epoch, false)
	b.releaseLease("a", "S1", first.Epoch, lease.Released, 0)
	require.Len(t, b.c.Leases, 1)
	require.Equal(t, "S2", b.c.Leases[0].ID)
	require.Equal(t, lease.Live, b.c.Leases[0].State)
}

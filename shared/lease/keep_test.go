package lease_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

const pipeline = "pipeline-77"

// startJob asks for the scope as a job of a pipeline, and claims what it is granted.
func (b *testbed) startJob(session, id, lineage string, change func(*lease.AcquireRequest)) lease.Answer {
	b.t.Helper()
	r := lease.AcquireRequest{
		Session: session,
		Nonce:   session,
		LeaseID: id,
		Holder:  lease.Holder{Kind: lease.HolderRun, ID: id},
		Purpose: lease.Work,
		Lineage: lineage,
		Origin:  lease.Origin{Link: "https://ci.example.com/77", By: "dev-1"},
	}
	if change != nil {
		change(&r)
	}
	a := b.applyChange(lease.Acquire(b.facts, b.policy, b.c, r))
	if a.Code == lease.Acquired {
		b.claimLease(session, id, a.Epoch)
	}
	return a
}

func ifKept(r *lease.AcquireRequest) { r.IfKept = true }

// releaseAndKeep releases l and asks for a keep. change, if not nil, edits the release request.
func (b *testbed) releaseAndKeep(l *lease.Lease, d time.Duration, change func(*lease.ReleaseRequest)) lease.Answer {
	b.t.Helper()
	r := lease.ReleaseRequest{Ref: b.leaseRef(l.Session, l.ID, l.Epoch), Why: lease.Released}
	if change != nil {
		change(&r)
	}
	ch, a := lease.Release(b.facts, b.policy, b.c, r)
	return b.applyChange(lease.Keep(b.facts, b.policy, b.c, ch, a, lease.KeepRequest{LeaseID: "keep-" + l.ID, For: d}))
}

// advanceClockAndRenew lets time pass, and keeps every session alive.
func (b *testbed) advanceClockAndRenew(d time.Duration) {
	b.advanceClock(d)
	for id := range b.c.Sessions {
		b.sendHeartbeat(id, 0)
	}
}

// setupWithKeep returns a scope that is kept for an hour, and the lease of the job that has kept it.
func setupWithKeep(t *testing.T) (*testbed, *lease.Lease) {
	b := setup(t)
	b.registerNodes("a", "b")
	plan := b.startJob("a", "plan", pipeline, nil).Lease
	require.Equal(t, lease.NoReason, b.releaseAndKeep(plan, time.Hour, nil).Reason)
	return b, plan
}

func TestAKeepOutlivesItsSessionAndGoesToTheNextJobWithAHigherEpoch(t *testing.T) {
	b, plan := setupWithKeep(t)
	b.applyChange(lease.Close(b.facts, b.c.Sessions["a"], "a"))
	b.advanceClock(59 * time.Minute)
	b.sendHeartbeat("b", 0)

	for _, lineage := range []string{"", "pipeline-7", "pipeline-778"} {
		other := b.startJob("b", "other", lineage, nil)
		require.Equal(t, lease.Busy, other.Code)
		require.False(t, other.Closed())
		require.Equal(t, "pipeline:pipeline-77", other.Holder.Holder.String())
		require.Equal(t, plan.Origin, other.Holder.Origin)
		require.Equal(t, start.Add(time.Hour), other.Holder.Until)
	}

	apply := b.startJob("b", "apply", pipeline+"/apply", func(r *lease.AcquireRequest) { r.IfKept, r.Expected = true, &plan.Epoch })
	require.Equal(t, lease.Acquired, apply.Code, apply.Detail)
	require.Greater(t, apply.Epoch, b.ended["keep-plan"].Epoch)
	require.Equal(t, lease.Continued, b.ended["keep-plan"].EndReason)
}

func TestAJobThatDemandsAKeepIsRefusedAfterEveryEndOfIt(t *testing.T) {
	for want, end := range map[string]func(*testbed){
		"ran out at 2026-06-01 13:00:00 UTC": func(b *testbed) { b.advanceClockAndRenew(time.Hour) },
		"by person:op2: stuck since noon":    func(b *testbed) { b.forceRelease(b.c.Scope.Epoch, false) },
		"in a restore":                       func(b *testbed) { b.applyChange(b.facts.Forget(b.policy, b.c, "restored"), lease.Answer{}) },
		"by run:newer": func(b *testbed) {
			b.applyChange(b.facts.Supersede(b.policy, b.c, b.c.Leases[0], "run newer"), lease.Answer{})
		},
		"by run:first, which has not kept": func(b *testbed) {
			b.releaseLease("b", "first", b.startJob("b", "first", pipeline, ifKept).Epoch, lease.Released, 0)
		},
	} {
		b, _ := setupWithKeep(t)
		end(b)
		a := b.startJob("b", "apply", pipeline, ifKept)
		require.Equal(t, []any{lease.Rejected, lease.NotKept}, []any{a.Code, a.Reason}, want)
		require.Contains(t, lease.KeepEnded(b.ended["keep-plan"]), want)
		require.False(t, b.ended["keep-plan"].Unsettled, "a keep leaves nothing behind")
	}
}

func TestNothingIsKeptAfterAnEndThatIsNotInOrder(t *testing.T) {
	for name, spoil := range map[string]func(*testbed, *lease.ReleaseRequest){
		"caller gone":     func(_ *testbed, r *lease.ReleaseRequest) { r.Why = lease.CallerGone },
		"unknown outcome": func(_ *testbed, r *lease.ReleaseRequest) { r.Quiescence.Unknown = 1 },
		"journal lost":    func(_ *testbed, r *lease.ReleaseRequest) { r.Quiescence.Partial = true },
		"forced":          func(b *testbed, r *lease.ReleaseRequest) { b.forceRelease(r.Epoch, false) },
		"superseded": func(b *testbed, _ *lease.ReleaseRequest) {
			b.applyChange(b.facts.Supersede(b.policy, b.c, b.c.Leases[0], "run newer"), lease.Answer{})
		},
	} {
		b := setup(t)
		b.policy.OnUncleanEnd, b.policy.SupersedeTimeout = lease.FreeAfter, time.Minute
		b.registerNodes("a")
		a := b.releaseAndKeep(b.startJob("a", "plan", pipeline, nil).Lease, time.Hour, func(r *lease.ReleaseRequest) { spoil(b, r) })
		require.Equal(t, []any{lease.Done, lease.NotKept}, []any{a.Code, a.Reason}, name)
		require.NotEmpty(t, a.Detail, name)
		require.Empty(t, b.c.Leases, name)
	}
}

func TestAKeepEndsByThePolicyAndBeforeAHardReservation(t *testing.T) {
	for want, set := range map[time.Duration]func(*testbed){
		lease.DefaultMaxKeep: func(*testbed) {},
		time.Hour:            func(b *testbed) { b.policy.MaxHold = time.Hour },
		2 * time.Hour:        func(b *testbed) { b.policy.MaxHold, b.policy.MaxKeep = time.Hour, 2*time.Hour },
		3*time.Hour - lockDelay: func(b *testbed) {
			b.policy.HardReservations = true
			b.reserveForAnHour(3 * time.Hour)
		},
	} {
		b := setup(t)
		b.registerNodes("a")
		set(b)
		require.Equal(t, start.Add(want), b.releaseAndKeep(b.startJob("a", "plan", pipeline, nil).Lease, 100*time.Hour, nil).Holder.Until)
	}
}

// reserveForAnHour reserves the scope for an hour.
func (b *testbed) reserveForAnHour(in time.Duration) {
	r := reservation.Reservation{ID: "R", Kind: reservation.Units, On: b.c.Scope.Scope.String(), Owner: "team-1", Units: 1, StartsAt: b.facts.Now.Add(in)}
	require.Equal(b.t, lease.Done, b.applyChange(lease.Reserve(b.facts, b.policy, b.c, lease.ReserveRequest{Reservation: r, For: time.Hour})).Code)
}

func TestTheNextJobPassesASoftReservationAndNoFreeze(t *testing.T) {
	b, _ := setupWithKeep(t)
	b.reserveForAnHour(0)
	freeze := reservation.Reservation{ID: "F", Kind: reservation.Freeze, On: "acme/*", Owner: "oncall-1", State: reservation.Active, StartsAt: start, ExpiresAt: start.Add(time.Minute)}
	b.c.Reservations = append(b.c.Reservations, freeze)

	require.Equal(t, lease.ScopeFrozen, b.startJob("b", "apply", pipeline, ifKept).Reason)
	b.advanceClockAndRenew(time.Minute)
	require.Equal(t, lease.Acquired, b.startJob("b", "apply", pipeline, ifKept).Code, "the keep has outlasted the freeze")
}

func TestAKeepEndsWhenItsScopeCloses(t *testing.T) {
	b := setup(t)
	b.policy.Requirement, b.policy.Capacity = lease.Capacity, 2
	b.registerNodes("a", "b")
	b.releaseAndKeep(b.startJob("a", "plan", pipeline, nil).Lease, time.Hour, nil)
	b.releaseLease("b", "other", b.acquireAndClaim("b", "other"), lease.Released, 1)

	a := b.applyChange(lease.ReconcileByOperator(b.facts, b.policy, b.c, lease.ReconcileRequest{Actor: "person:op2", LeaseID: "look", For: time.Hour}))
	require.Equal(t, lease.Acquired, a.Code, "the reconciler does not wait for the keep")
	require.Equal(t, lease.ScopeClosed, b.ended["keep-plan"].EndReason)
}

// The model knows only which slots each pipeline has kept, and until when.
//
// Promise: Nobody else is granted a scope that a pipeline keeps, and the next job of the pipeline goes first. A job
// with --if-kept runs only if no other job has had the scope in between.
// Limit: The grant ends the keep, also if the job dies at once.
func TestNobodyElseGetsAKeptSlotAndTheNextJobAlwaysDoes(t *testing.T) {
	type kept struct {
		slots []int
		until time.Time
	}
	rapid.Check(t, func(rt *rapid.T) {
		b := setup(t)
		model := map[string]kept{}
		running := map[string]*lease.Lease{}
		if n := rapid.IntRange(1, 4).Draw(rt, "capacity"); n > 1 {
			b.policy.Requirement, b.policy.Capacity = lease.Capacity, n
		}
		b.registerNodes("a", "b")
		for step := range 40 {
			b.advanceClockAndRenew(time.Duration(rapid.IntRange(0, 2).Draw(rt, "minutes")) * time.Minute)
			name := rapid.SampledFrom([]string{"p1", "p2", "p3"}).Draw(rt, "pipeline")
			if l := running[name]; l != nil {
				d := time.Duration(rapid.IntRange(1, 8).Draw(rt, "keep")) * time.Minute
				require.NotNil(rt, b.releaseAndKeep(l, d, nil).Holder)
				model[name], running[name] = kept{l.Slots, b.facts.Now.Add(d)}, nil
				continue
			}
			units := rapid.IntRange(1, b.policy.Slots()).Draw(rt, "units")
			demands := rapid.Bool().Draw(rt, "if kept")
			before := b.c.Scope.Epoch
			a := b.startJob(rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "node"), fmt.Sprint("job-", step), name, func(r *lease.AcquireRequest) { r.Units, r.IfKept = units, demands })
			own := model[name]
			stands := own.until.After(b.facts.Now)
			require.Equal(rt, demands && !stands, a.Reason == lease.NotKept)
			if stands && units <= len(own.slots) {
				require.Equal(rt, lease.Acquired, a.Code)
				require.Subset(rt, own.slots, a.Lease.Slots)
			}
			if a.Code != lease.Acquired {
				continue
			}
			require.Greater(rt, a.Epoch, before)
			delete(model, name)
			running[name] = a.Lease
			for other, k := range model {
				taken := slices.ContainsFunc(a.Lease.Slots, func(slot int) bool { return slices.Contains(k.slots, slot) })
				require.False(rt, taken && k.until.After(b.facts.Now), "%s got a slot that is kept for %s", name, other)
			}
		}
	})
}

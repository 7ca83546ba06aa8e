package lease_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
)

const pipeline = "pipeline-77"

// job asks for the scope as a job of a pipeline, and claims what it is granted.
func (b *bench) job(session, id, lineage string, change func(*lease.AcquireRequest)) lease.Answer {
	b.t.Helper()
	r := lease.AcquireRequest{
		Session: session, Nonce: session, LeaseID: id, Holder: lease.Holder{Kind: lease.HolderRun, ID: id}, Purpose: lease.Work,
		Lineage: lineage, Origin: lease.Origin{Link: "https://ci.example.com/77", By: "dev-1"},
	}
	if change != nil {
		change(&r)
	}
	a := b.applyChange(lease.Acquire(b.facts, b.pol, b.c, r))
	if a.Code == lease.Acquired {
		b.claim(session, id, a.Epoch)
	}
	return a
}

func ifKept(r *lease.AcquireRequest) { r.IfKept = true }

// keeps releases l and asks for a keep. change makes the release special.
func (b *bench) keeps(l *lease.Lease, d time.Duration, change func(*lease.ReleaseRequest)) lease.Answer {
	b.t.Helper()
	r := lease.ReleaseRequest{Ref: b.ref(l.Session, l.ID, l.Epoch), Why: lease.Released}
	if change != nil {
		change(&r)
	}
	ch, a := lease.Release(b.facts, b.pol, b.c, r)
	return b.applyChange(lease.Keep(b.facts, b.pol, b.c, ch, a, lease.KeepRequest{LeaseID: "keep-" + l.ID, For: d}))
}

// later lets time pass, and keeps every session alive.
func (b *bench) later(d time.Duration) {
	b.advanceClock(d)
	for id := range b.c.Sessions {
		b.beats(id, 0)
	}
}

// planned returns a scope that is kept for an hour, and the lease of the job that has kept it.
func planned(t *testing.T) (*bench, *lease.Lease) {
	b := setup(t)
	b.joins("a", "b")
	plan := b.job("a", "plan", pipeline, nil).Lease
	require.Equal(t, lease.NoReason, b.keeps(plan, time.Hour, nil).Reason)
	return b, plan
}

func TestAKeepOutlivesItsSessionAndGoesToTheNextJobWithAHigherEpoch(t *testing.T) {
	b, plan := planned(t)
	b.applyChange(lease.Close(b.facts, b.c.Sessions["a"], "a"))
	b.advanceClock(59 * time.Minute)
	b.beats("b", 0)

	for _, lineage := range []string{"", "pipeline-7", "pipeline-778"} {
		other := b.job("b", "other", lineage, nil)
		require.Equal(t, lease.Busy, other.Code)
		require.False(t, other.Closed())
		require.Equal(t, "pipeline:pipeline-77", other.Holder.Holder.String())
		require.Equal(t, plan.Origin, other.Holder.Origin)
		require.Equal(t, start.Add(time.Hour), other.Holder.Until)
	}

	apply := b.job("b", "apply", pipeline+"/apply", func(r *lease.AcquireRequest) { r.IfKept, r.Expected = true, &plan.Epoch })
	require.Equal(t, lease.Acquired, apply.Code, apply.Detail)
	require.Greater(t, apply.Epoch, b.ended["keep-plan"].Epoch)
	require.Equal(t, lease.Continued, b.ended["keep-plan"].EndReason)
}

func TestAJobThatDemandsAKeepIsRefusedAfterEveryEndOfIt(t *testing.T) {
	for want, end := range map[string]func(*bench){
		"ran out at 2026-06-01 13:00:00 UTC": func(b *bench) { b.later(time.Hour) },
		"by person:op2: stuck since noon":    func(b *bench) { b.force(b.c.Scope.Epoch, false) },
		"in a restore":                       func(b *bench) { b.applyChange(b.facts.Forget(b.pol, b.c, "restored"), lease.Answer{}) },
		"by run:newer": func(b *bench) {
			b.applyChange(b.facts.Supersede(b.pol, b.c, b.c.Leases[0], "run newer"), lease.Answer{})
		},
		"by run:first, which has not kept": func(b *bench) {
			b.release("b", "first", b.job("b", "first", pipeline, ifKept).Epoch, lease.Released, 0)
		},
	} {
		b, _ := planned(t)
		end(b)
		a := b.job("b", "apply", pipeline, ifKept)
		require.Equal(t, []any{lease.Rejected, lease.NotKept}, []any{a.Code, a.Reason}, want)
		require.Contains(t, lease.KeepEnded(b.ended["keep-plan"]), want)
		require.False(t, b.ended["keep-plan"].Unsettled, "a keep leaves nothing behind")
	}
}

func TestNothingIsKeptAfterAnEndThatIsNotInOrder(t *testing.T) {
	for name, spoil := range map[string]func(*bench, *lease.ReleaseRequest){
		"caller gone":     func(_ *bench, r *lease.ReleaseRequest) { r.Why = lease.CallerGone },
		"unknown outcome": func(_ *bench, r *lease.ReleaseRequest) { r.Quiescence.Unknown = 1 },
		"journal lost":    func(_ *bench, r *lease.ReleaseRequest) { r.Quiescence.Partial = true },
		"forced":          func(b *bench, r *lease.ReleaseRequest) { b.force(r.Epoch, false) },
		"superseded": func(b *bench, _ *lease.ReleaseRequest) {
			b.applyChange(b.facts.Supersede(b.pol, b.c, b.c.Leases[0], "run newer"), lease.Answer{})
		},
	} {
		b := setup(t)
		b.pol.OnUncleanEnd, b.pol.SupersedeTimeout = lease.FreeAfter, time.Minute
		b.joins("a")
		a := b.keeps(b.job("a", "plan", pipeline, nil).Lease, time.Hour, func(r *lease.ReleaseRequest) { spoil(b, r) })
		require.Equal(t, []any{lease.Done, lease.NotKept}, []any{a.Code, a.Reason}, name)
		require.NotEmpty(t, a.Detail, name)
		require.Empty(t, b.c.Leases, name)
	}
}

func TestAKeepEndsByThePolicyAndBeforeAHardReservation(t *testing.T) {
	for want, set := range map[time.Duration]func(*bench){
		lease.DefaultMaxKeep: func(*bench) {},
		time.Hour:            func(b *bench) { b.pol.MaxHold = time.Hour },
		2 * time.Hour:        func(b *bench) { b.pol.MaxHold, b.pol.MaxKeep = time.Hour, 2*time.Hour },
		3*time.Hour - lockDelay: func(b *bench) {
			b.pol.HardReservations = true
			b.reserves(3 * time.Hour)
		},
	} {
		b := setup(t)
		b.joins("a")
		set(b)
		require.Equal(t, start.Add(want), b.keeps(b.job("a", "plan", pipeline, nil).Lease, 100*time.Hour, nil).Holder.Until)
	}
}

// reserves reserves the scope for an hour.
func (b *bench) reserves(in time.Duration) {
	r := reservation.Reservation{ID: "R", Kind: reservation.Units, On: b.c.Scope.Scope.String(), Owner: "team-1", Units: 1, StartsAt: b.facts.Now.Add(in)}
	require.Equal(b.t, lease.Done, b.applyChange(lease.Reserve(b.facts, b.pol, b.c, lease.ReserveRequest{Reservation: r, For: time.Hour})).Code)
}

func TestTheNextJobPassesASoftReservationAndNoFreeze(t *testing.T) {
	b, _ := planned(t)
	b.reserves(0)
	freeze := reservation.Reservation{ID: "F", Kind: reservation.Freeze, On: "acme/*", Owner: "oncall-1", State: reservation.Active, StartsAt: start, ExpiresAt: start.Add(time.Minute)}
	b.c.Promises = append(b.c.Promises, freeze)

	require.Equal(t, lease.ScopeFrozen, b.job("b", "apply", pipeline, ifKept).Reason)
	b.later(time.Minute)
	require.Equal(t, lease.Acquired, b.job("b", "apply", pipeline, ifKept).Code, "the keep has outlasted the freeze")
}

func TestAKeepEndsWhenItsScopeCloses(t *testing.T) {
	b := setup(t)
	b.pol.Requirement, b.pol.Capacity = lease.Capacity, 2
	b.joins("a", "b")
	b.keeps(b.job("a", "plan", pipeline, nil).Lease, time.Hour, nil)
	b.release("b", "other", b.owns("b", "other"), lease.Released, 1)

	a := b.applyChange(lease.ReconcileByPerson(b.facts, b.pol, b.c, lease.ReconcileRequest{Actor: "person:op2", LeaseID: "look", For: time.Hour}))
	require.Equal(t, lease.Acquired, a.Code, "the reconciler does not wait for the keep")
	require.Equal(t, lease.ScopeClosed, b.ended["keep-plan"].EndReason)
}

// The model knows only which slots each pipeline has kept, and until when.
func TestNobodyElseGetsAKeptSlotAndTheNextJobAlwaysDoes(t *testing.T) {
	type kept struct {
		slots []int
		until time.Time
	}
	rapid.Check(t, func(rt *rapid.T) {
		b, model, running := setup(t), map[string]kept{}, map[string]*lease.Lease{}
		if n := rapid.IntRange(1, 4).Draw(rt, "capacity"); n > 1 {
			b.pol.Requirement, b.pol.Capacity = lease.Capacity, n
		}
		b.joins("a", "b")
		for step := range 40 {
			b.later(time.Duration(rapid.IntRange(0, 2).Draw(rt, "minutes")) * time.Minute)
			name := rapid.SampledFrom([]string{"p1", "p2", "p3"}).Draw(rt, "pipeline")
			if l := running[name]; l != nil {
				d := time.Duration(rapid.IntRange(1, 8).Draw(rt, "keep")) * time.Minute
				require.NotNil(rt, b.keeps(l, d, nil).Holder)
				model[name], running[name] = kept{l.Slots, b.facts.Now.Add(d)}, nil
				continue
			}
			units, demands, before := rapid.IntRange(1, b.pol.Slots()).Draw(rt, "units"), rapid.Bool().Draw(rt, "if kept"), b.c.Scope.Epoch
			a := b.job(rapid.SampledFrom([]string{"a", "b"}).Draw(rt, "node"), fmt.Sprint("job-", step), name, func(r *lease.AcquireRequest) { r.Units, r.IfKept = units, demands })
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

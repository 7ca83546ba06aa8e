package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// makeReservation reserves, freezes or drains the scope. Without a kind it reserves one unit.
func (b *testbed) makeReservation(r reservation.Reservation, from, last time.Duration) lease.Answer {
	b.t.Helper()
	r.On = b.c.Scope.Scope.String()
	r.Owner = "lab"
	r.StartsAt = b.facts.Now.Add(from)
	if r.Kind == "" {
		r.Kind, r.Units = reservation.Units, 1
	}
	return b.applyChange(lease.Reserve(b.facts, b.policy, b.c, lease.ReserveRequest{Reservation: r, For: last, Actor: "person:op2"}))
}

func (b *testbed) requestLease(session string, r lease.AcquireRequest) lease.Answer {
	b.t.Helper()
	r.Session = session
	r.Nonce = session
	r.Holder = lease.Holder{Kind: lease.HolderRun, ID: "r"}
	if r.Purpose == "" {
		r.Purpose = lease.Work
	}
	return b.applyChange(lease.Acquire(b.facts, b.policy, b.c, r))
}

func (b *testbed) reservationByID(id string) reservation.Reservation {
	for _, r := range b.c.Reservations {
		if r.ID == id {
			return r
		}
	}
	return reservation.Reservation{}
}

// passTimeWithHeartbeats lets time pass with the sessions kept alive.
func (b *testbed) passTimeWithHeartbeats(d time.Duration, sessions ...string) {
	b.t.Helper()
	for ; d > 0; d -= ttl / 2 {
		b.advanceClock(min(d, ttl/2))
		for _, s := range sessions {
			b.sendHeartbeat(s, 0)
		}
	}
}

func TestRefusalsOfPromisesSayWhoUntilWhenAndWhy(t *testing.T) {
	t.Parallel()
	for want, made := range map[lease.Reason]reservation.Reservation{
		lease.ScopeFrozen:   {ID: "p", Kind: reservation.Freeze, Why: "no deployments until Monday"},
		lease.ScopeDrained:  {ID: "p", Kind: reservation.Drain, Cause: reservation.Unhealthy, Why: "no console"},
		lease.ScopeReserved: {ID: "p", Why: "release tests"},
	} {
		b := setup(t)
		b.registerNodes("a")
		last := time.Hour
		if made.Kind == reservation.Drain {
			last = 0
		}
		require.Equal(t, lease.Done, b.makeReservation(made, 0, last).Code)
		a := b.requestLease("a", lease.AcquireRequest{LeaseID: "1"})
		require.Equal(t, lease.Rejected, a.Code)
		require.Equal(t, want, a.Reason)
		require.True(t, a.Closed(), "a waiter keeps its place")
		require.Equal(t, "p", a.Reservation.ID)
		require.Contains(t, a.Detail, "lab")
		require.Contains(t, a.Detail, made.Why)
		require.Equal(t, last, a.RetryAfter)
	}
}

func TestAFreezeLetsRunningHoldersGoOnAndIsOverriddenOnTheRecord(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a", "b")
	e := b.acquireAndClaim("a", "1")
	b.makeReservation(reservation.Reservation{ID: "f", Kind: reservation.Freeze, Why: "release week"}, 0, time.Hour)
	require.Equal(t, lease.Live, b.c.Leases[0].State)
	require.Equal(t, lease.ScopeFrozen, b.requestLease("b", lease.AcquireRequest{LeaseID: "2"}).Reason)
	b.releaseLease("a", "1", e, lease.Released, 0)
	require.Equal(t, lease.Acquired, b.requestLease("b", lease.AcquireRequest{LeaseID: "3", Override: "the site is down"}).Code)
	line := b.audit[len(b.audit)-1]
	require.Equal(t, "freeze-overridden", line.Action)
	require.Contains(t, line.Reason, "the site is down; frozen by lab until")
}

func TestFC80_AReservationBecomesALeaseOnceAndStandsAgainWhenNothingRan(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a", "b")
	b.makeReservation(reservation.Reservation{ID: "r"}, time.Second, time.Hour)
	early := b.requestLease("a", lease.AcquireRequest{LeaseID: "1", Reservation: "r"})
	require.Equal(t, lease.ReservationNotDue, early.Reason)
	require.Equal(t, time.Second, early.RetryAfter)
	b.advanceClock(time.Second)
	require.Equal(t, lease.ScopeReserved, b.requestLease("b", lease.AcquireRequest{LeaseID: "2"}).Reason)
	require.Equal(t, lease.InvalidRequest, b.requestLease("b", lease.AcquireRequest{LeaseID: "2", Reservation: "other"}).Reason)

	require.Equal(t, lease.Acquired, b.requestLease("a", lease.AcquireRequest{LeaseID: "3", Reservation: "r"}).Code)
	require.Equal(t, reservation.Consumed, b.reservationByID("r").State)
	b.passTimeWithHeartbeats(b.policy.ClaimTimeout+time.Second, "a", "b")
	b.settleScope()
	require.Equal(t, reservation.Active, b.reservationByID("r").State, "the grant was never claimed")

	a := b.requestLease("a", lease.AcquireRequest{LeaseID: "4", Reservation: "r"})
	require.Equal(t, lease.Acquired, a.Code)
	require.Equal(t, lease.Claimed, b.claimLease("a", "4", a.Epoch).Code)
	b.releaseLease("a", "4", a.Epoch, lease.Released, 0)
	again := b.requestLease("b", lease.AcquireRequest{LeaseID: "5", Reservation: "r"})
	require.Equal(t, lease.ReservationEnded, again.Reason)
	require.Contains(t, again.Detail, "it became lease 4")
	require.Equal(t, lease.Acquired, b.requestLease("b", lease.AcquireRequest{LeaseID: "6"}).Code)
}

func TestALeaseEndsBeforeAHardReservationAndIsToldSo(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.policy.HardReservations = true
	b.registerNodes("a")
	require.Equal(t, lease.Done, b.makeReservation(reservation.Reservation{ID: "r"}, time.Hour, time.Hour).Code)
	until := b.facts.Now.Add(time.Hour - lockDelay)
	a := b.requestLease("a", lease.AcquireRequest{LeaseID: "1"})
	require.Equal(t, lease.Acquired, a.Code)
	require.Equal(t, until, a.Lease.MaxUntil)
	require.Equal(t, "r", a.Reservation.ID)
	require.Contains(t, a.Detail, "the lease ends no later than 2026-06-01 12:59:57 UTC: reserved for lab from 2026-06-01 13:00:00 UTC")
	require.Equal(t, lease.Claimed, b.claimLease("a", "1", a.Epoch).Code)
	longer := b.applyChange(lease.Renew(b.facts, b.policy, b.c, b.leaseRef("a", "1", a.Epoch), 3*time.Hour))
	require.Equal(t, until, longer.Lease.MaxUntil, "no renewal reaches into it")

	conflict := b.makeReservation(reservation.Reservation{ID: "s"}, time.Minute, time.Minute)
	require.Equal(t, lease.ReservationConflict, conflict.Reason)
	require.Equal(t, "run:r", conflict.Taken[0].Owner)
}

func TestWhoeverReconcilesIsNotKeptOut(t *testing.T) {
	t.Parallel()
	b := setup(t)
	b.registerNodes("a", "b")
	b.releaseLease("a", "1", b.acquireAndClaim("a", "1"), lease.Released, 1)
	require.Equal(t, lease.Blocked, b.c.Scope.State)
	b.makeReservation(reservation.Reservation{ID: "f", Kind: reservation.Freeze, Why: "release week"}, 0, time.Hour)
	require.Equal(t, lease.Acquired, b.requestLease("b", lease.AcquireRequest{LeaseID: "2", Purpose: lease.Reconcile}).Code)
}

func TestFC40_EveryPromiseHasATimerWhileSomebodyWaits(t *testing.T) {
	t.Parallel()
	b := setup(t)
	require.Zero(t, b.facts.NextReservationChange(b.policy, b.c))
	b.makeReservation(reservation.Reservation{ID: "r"}, 2*time.Minute, time.Minute)
	b.makeReservation(reservation.Reservation{ID: "f", Kind: reservation.Freeze, Why: "x"}, time.Second, time.Hour)
	require.Equal(t, b.facts.Now.Add(2*time.Minute), b.facts.NextReservationChange(b.policy, b.c), "nobody waits for the freeze")
	b.c.Scope.Queued = 1
	require.Equal(t, b.facts.Now.Add(time.Second), b.facts.NextReservationChange(b.policy, b.c))
	b.advanceClock(time.Second)
	require.Equal(t, b.facts.Now.Add(time.Minute), b.facts.NextReservationChange(b.policy, b.c), "it may be lifted by somebody who dies before he says so")
	b.advanceClock(time.Hour)
	b.facts.Pause = lease.Pause{Elapsed: maxTTL}
	require.Equal(t, b.facts.Now.Add(lockDelay), b.facts.NextReservationChange(b.policy, b.c), "when the clock decides again")
}

// A grant can end before its session claims it. Nothing ran under it, so its reservation is
// kept for the next attempt.
func TestAReservationOutlivesAGrantThatNothingRanUnder(t *testing.T) {
	t.Parallel()
	for name, ends := range map[string]func(*testbed, lease.Answer){
		"not claimed in time": func(b *testbed, _ lease.Answer) {
			b.passTimeWithHeartbeats(b.policy.ClaimTimeout+time.Second, "a")
			b.settleScope()
		},
		"released":          func(b *testbed, a lease.Answer) { b.releaseLease("a", "1", a.Epoch, lease.CallerGone, 0) },
		"released by force": func(b *testbed, a lease.Answer) { b.forceRelease(a.Epoch, false) },
		"replaced by a newer run": func(b *testbed, a lease.Answer) {
			b.applyChange(b.facts.Supersede(b.policy, b.c, *a.Lease, "run:web-8"), lease.Answer{})
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			b.registerNodes("a")
			b.makeReservation(reservation.Reservation{ID: "r"}, time.Second, time.Hour)
			b.advanceClock(time.Second)
			a := b.requestLease("a", lease.AcquireRequest{LeaseID: "1", Reservation: "r"})
			require.Equal(t, lease.Acquired, a.Code)
			require.Equal(t, reservation.Consumed, b.reservationByID("r").State)
			ends(b, a)
			require.Equal(t, reservation.Active, b.reservationByID("r").State)
			require.Equal(t, lease.Acquired, b.requestLease("a", lease.AcquireRequest{LeaseID: "2", Reservation: "r"}).Code)
		})
	}
}

func TestReserve_MovesAPastStartToNowAndKeepsTheEnd(t *testing.T) {
	f := lease.Facts{Now: start}
	past := reservation.Reservation{ID: "F", Kind: reservation.Freeze, On: "acme/*", StartsAt: start.Add(-3 * time.Hour)}
	withEnd := past
	withEnd.ExpiresAt = start.Add(time.Hour)
	for name, r := range map[string]lease.ReserveRequest{
		"an end":   {Reservation: withEnd},
		"a length": {Reservation: past, For: 4 * time.Hour},
	} {
		t.Run(name, func(t *testing.T) {
			_, a := lease.Reserve(f, lease.Policy{}, lease.Case{}, r)
			require.Equal(t, lease.Done, a.Code, a.Detail)
			require.Equal(t, f.Stamp(), a.Reservation.StartsAt)
			require.Equal(t, withEnd.ExpiresAt, a.Reservation.ExpiresAt)
		})
	}
	t.Run("an end that has passed", func(t *testing.T) {
		_, a := lease.Reserve(f, lease.Policy{}, lease.Case{}, lease.ReserveRequest{Reservation: past, For: time.Hour})
		require.Contains(t, a.Detail, "must be after now")
	})
}

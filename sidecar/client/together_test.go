package client_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func parse(t *testing.T, text string) scope.Scope {
	t.Helper()
	s, err := scope.Parse(text)
	require.NoError(t, err)
	return s
}

// until waits for an event of a hold.
func until(t *testing.T, events <-chan client.Event, want func(client.Event) bool) client.Event {
	t.Helper()
	limit := time.After(patience)
	for {
		select {
		case e := <-events:
			if want(e) {
				return e
			}
		case <-limit:
			require.FailNow(t, "never told")
		}
	}
}

func told(events chan client.Event) client.Option {
	return client.OnEvent(func(e client.Event) { events <- e })
}

func TestI8_NothingIsHeldWhileAScopeOfSeveralIsBusy(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{PassFor: time.Hour})
	database := parse(t, "acme/migration:billing")
	s.Authority.Occupy(database)
	events, both := make(chan client.Event, 64), make(chan *client.Hold, 1)
	go func() {
		h, err := dial(t, s).Acquire(within(t), prod(t), client.With(database, 0), client.Wait(patience), told(events))
		if err != nil {
			t.Errorf("acquire both: %v", err)
		}
		both <- h
	}()
	until(t, events, func(e client.Event) bool { return e.Place.Request != "" })
	alone, err := dial(t, s).Acquire(within(t), prod(t))
	require.NoError(t, err)
	s.Authority.Vacate(database)
	require.Empty(t, both)
	_, err = alone.Release(within(t))
	require.NoError(t, err)
	require.Equal(t, ownership.Owned, (<-both).Current().State)
}

func TestEachScopeOfAHoldHasItsOwnTokenAndURLs(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	fleet := parse(t, "acme/runner-fleet:big")
	s.Authority.Occupy(prod(t)) // each scope counts its own epochs: make the two differ
	s.Authority.Vacate(prod(t))
	h, err := dial(t, s).Acquire(within(t), prod(t), client.With(fleet, 2))
	require.NoError(t, err)
	part, err := h.Of(fleet)
	require.NoError(t, err)
	require.NotEqual(t, h.Token(), part.Token())
	require.NotEqual(t, h.BaseURLs(), part.BaseURLs())
	require.Equal(t, ownership.FenceToken, h.Fence())
	require.Equal(t, ownership.FenceSlot, part.Fence())
	require.Equal(t, []int{0, 1}, part.Slots())
	_, err = h.Of(parse(t, "acme/environment:staging"))
	require.Error(t, err)

	id := "01JF8Z6M0000000000000EFF01"
	require.NoError(t, s.Journal.Begin(within(t), effect.Effect{ID: id, Lease: part.Lease(), Scope: fleet, Epoch: part.Token(), State: effect.Started}))
	s.Journal.Settle(id, effect.Unknown, "no answer", 0)
	unknown, err := h.Release(within(t))
	require.NoError(t, err)
	require.Equal(t, 1, unknown, "of any of them")
	require.NotEqual(t, (<-s.Authority.Releases()).Lease, (<-s.Authority.Releases()).Lease)
}

func TestFC27_TheLossOfOneScopeEndsTheContextAndLeavesTheOthersToTheHolder(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	database := parse(t, "acme/migration:billing")
	h, err := dial(t, s).Acquire(within(t), prod(t), client.With(database, 0))
	require.NoError(t, err)
	s.Authority.ForceRelease(database, "sre01", "it hangs")
	var lost *client.LostError
	require.ErrorAs(t, cause(t, h), &lost)
	require.Equal(t, database.String(), lost.Scope)
	require.Equal(t, string(ownership.Revoked), lost.Reason)
	require.Equal(t, database, (<-s.Authority.Releases()).Scope)
	select {
	case <-h.Ended():
		require.FailNow(t, "something is still held")
	default:
	}
	_, err = h.Release(within(t))
	require.ErrorIs(t, err, context.Cause(h.Context()))
	r := <-s.Authority.Releases()
	require.Equal(t, prod(t), r.Scope)
	require.Equal(t, lease.Released, r.Why)
}

func TestFC27_ASupersededHolderIsToldByWhomAndReleases(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h, err := dial(t, s).Acquire(within(t), prod(t))
	require.NoError(t, err)
	s.Authority.Enqueue(prod(t), "8", lease.ModeCancelPrevious)
	var superseded *client.SupersededError
	require.ErrorAs(t, cause(t, h), &superseded)
	require.Equal(t, "run 8", superseded.By)
	require.NotZero(t, superseded.Until)
	require.Equal(t, ownership.Owned, h.Current().State)
	_, err = h.Release(within(t))
	require.NoError(t, err)
	require.Equal(t, lease.Released, (<-s.Authority.Releases()).Why)
}

func TestAScopeIsHandedOnToAnHeir(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	c := dial(t, s)
	first, err := c.Acquire(within(t), prod(t))
	require.NoError(t, err)
	granted := make(chan string, 2)
	requests := make([]string, 2)
	for i := range requests {
		events := make(chan client.Event, 64)
		go func() {
			h, err := c.Acquire(within(t), prod(t), client.Wait(patience), client.As(lease.HolderRun, []string{"early", "late"}[i]), told(events))
			if err != nil {
				t.Errorf("acquire: %v", err)
				return
			}
			granted <- []string{"early", "late"}[i]
			_, err = h.Release(within(t))
			if err != nil {
				t.Errorf("release: %v", err)
			}
		}()
		e := until(t, events, func(e client.Event) bool { return e.Place.Position == i+1 })
		requests[i] = e.Place.Request
		require.Len(t, e.Place.Ahead, i)
	}
	_, err = first.Release(within(t), client.Succeeded(), client.HandOnTo(requests[1]))
	require.NoError(t, err)
	require.Equal(t, "late", <-granted)
	require.Equal(t, "early", <-granted)
	r := <-s.Authority.Releases()
	require.True(t, r.Succeeded)

	last, err := c.Acquire(within(t), prod(t), client.Wait(patience))
	require.NoError(t, err)
	_, err = last.Release(within(t), client.HandOnTo(requests[0]))
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused, "it does not wait any more")
	require.Equal(t, "no-successor", refused.Reason)
	_, err = c.Acquire(within(t), prod(t), client.Wait(patience))
	require.NoError(t, err, "the scope is free all the same")
}

func TestFC33_ACalledProcessSharesTheHoldOfItsParent(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	parent, err := dial(t, s).Acquire(within(t), prod(t))
	require.NoError(t, err)
	child, err := dial(t, s).Acquire(within(t), prod(t), client.Parent(parent.Key()))
	require.NoError(t, err)
	require.Equal(t, parent.Lease(), child.Lease())
	require.NotEqual(t, parent.Key(), child.Key())
	_, err = dial(t, s).Acquire(within(t), prod(t))
	var busy *client.BusyError
	require.ErrorAs(t, err, &busy, "others wait")
	_, err = dial(t, s).Acquire(within(t), prod(t), client.Parent("00000000000000000000000000000001"))
	require.ErrorContains(t, err, "parent")
	for _, h := range []*client.Hold{parent, child} {
		require.Empty(t, s.Authority.Releases())
		_, err := h.Release(within(t))
		require.NoError(t, err)
	}
	require.Equal(t, parent.Lease(), (<-s.Authority.Releases()).Lease)
}

func TestAWaitGoesOnWithTheNextSidecar(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(prod(t))
	events, done := make(chan client.Event, 64), make(chan *client.Hold, 1)
	go func() {
		h, err := dial(t, s).Acquire(within(t), prod(t), client.Wait(patience), told(events))
		if err != nil {
			t.Errorf("acquire: %v", err)
		}
		done <- h
	}()
	first := until(t, events, func(e client.Event) bool { return e.Place.Request != "" }).Place.Request
	s.Stop()
	until(t, events, func(e client.Event) bool { return e.Reason == ownership.AuthorityUnreachable })
	s.Run()
	resumed := until(t, events, func(e client.Event) bool { return e.Place.Request != "" })
	require.Equal(t, first, resumed.Place.Request, "it keeps its turn")
	s.Authority.Vacate(prod(t))
	require.Equal(t, ownership.Owned, (<-done).Current().State)
}

func TestWhyNobodyWaitsIsTyped(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(prod(t))
	events, done := make(chan client.Event, 64), make(chan error, 1)
	go func() {
		_, err := dial(t, s).Acquire(within(t), prod(t), client.Wait(patience), client.Mode(lease.ModeLatest), told(events))
		done <- err
	}()
	until(t, events, func(e client.Event) bool { return e.State == ownership.Waiting && e.Place.Request != "" })
	s.Authority.Enqueue(prod(t), "8", lease.ModeLatest)
	err := <-done
	var refused *client.RefusedError
	require.True(t, errors.As(err, &refused))
	require.Equal(t, string(ownership.Superseded), refused.Reason)
	require.Equal(t, "superseded: by run:8", err.Error())
}

// The first scope of a request may be held by its own operation already. What is granted beside it is
// claimed all the same.
func TestFC33_WhatIsGrantedBesideASharedScopeIsClaimed(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	caller, err := client.Dial(s.Socket)
	require.NoError(t, err)
	defer caller.Close()
	_, err = caller.Acquire(within(t), prod(t), client.Lineage("build-7"))
	require.NoError(t, err)
	_, err = caller.Acquire(within(t), prod(t), client.Lineage("build-7/test"), client.With(parse(t, "acme/test-account:qa"), 1))
	require.NoError(t, err)
}

func TestFC33_AWaitForASharedLeaseGoesOnWithTheNextSidecar(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	c := dial(t, s)
	parent, err := c.Acquire(within(t), prod(t))
	require.NoError(t, err)
	first, err := c.Acquire(within(t), prod(t), client.Parent(parent.Key()))
	require.NoError(t, err)
	events, done := make(chan client.Event, 64), make(chan error, 1)
	go func() {
		_, err := c.Acquire(within(t), prod(t), client.Parent(parent.Key()), client.Wait(patience), told(events))
		done <- err
	}()
	waits := func(e client.Event) bool { return e.State == ownership.Waiting && e.Reason == ownership.NoReason }
	until(t, events, waits)
	s.Stop()
	until(t, events, func(e client.Event) bool { return e.Reason == ownership.AuthorityUnreachable })
	s.Run()
	require.Equal(t, parent.Lease(), until(t, events, waits).Successor.Lease)
	_, err = first.Release(within(t))
	require.NoError(t, err)
	require.NoError(t, <-done)
	require.Empty(t, s.Authority.Releases())
}

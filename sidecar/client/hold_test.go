package client_test

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestHoldIsOwnedUntilItIsReleased(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h, err := dial(t, s).Acquire(within(t), prod(t), client.As(lease.HolderDeployment, "web-1"))
	require.NoError(t, err)
	require.Equal(t, sidecartest.FirstEpoch, h.Token())
	require.Equal(t, prod(t), h.Scope())
	require.Equal(t, ownership.Owned, h.Current().State)
	require.NoError(t, h.Context().Err())
	unknown, err := h.Release(within(t))
	require.NoError(t, err)
	require.Zero(t, unknown)
	require.Equal(t, context.Canceled, cause(t, h), "a release is no loss")
	r := <-s.Authority.Releases()
	require.Equal(t, lease.Released, r.Why)
	require.Equal(t, h.Lease(), r.Lease)
}

func TestReleaseCountsEffectsOfUnknownOutcome(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h, err := dial(t, s).Acquire(within(t), prod(t))
	require.NoError(t, err)
	id := ulid.Make().String()
	require.NoError(t, s.Journal.Begin(within(t), effect.Effect{ID: id, Lease: h.Lease(), Scope: h.Scope(), Epoch: h.Token(), State: effect.Started}))
	s.Journal.Settle(id, effect.Unknown, "no answer", 0)
	unknown, err := h.Release(within(t))
	require.NoError(t, err)
	require.Equal(t, 1, unknown)
	require.Equal(t, 1, (<-s.Authority.Releases()).Unknown)
}

// TestFC12_TheWorkOfADeadCallerHasAnUnknownOutcome: a server goes on with what its dead client has
// asked for.
func TestFC12_TheWorkOfADeadCallerHasAnUnknownOutcome(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		work    []string
		restart bool
		away    bool // the caller dies while the sidecar is restarted
		unknown int
	}{
		"no work":                    {nil, false, false, 0},
		"at work":                    {[]string{"migrate"}, false, false, 1},
		"the work has ended":         {[]string{"migrate", ""}, false, false, 0},
		"the sidecar was restarted":  {[]string{"migrate"}, true, false, 1},
		"a restart after its end":    {[]string{"migrate", ""}, true, false, 0},
		"a second piece of its work": {[]string{"build", "migrate"}, false, false, 1},
		"dead before the restart":    {[]string{"migrate"}, false, true, 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			caller, err := client.Dial(s.Socket)
			require.NoError(t, err)
			states := make(chan ownership.State, 64)
			h, err := caller.Acquire(within(t), prod(t), client.OnEvent(func(e client.Event) { states <- e.State }))
			require.NoError(t, err)
			for _, work := range c.work {
				require.NoError(t, h.Work(within(t), work))
			}
			if c.restart {
				s.Stop()
				for state := <-states; state != ownership.Uncertain; state = <-states {
				}
				s.Run()
				for state := <-states; state != ownership.Owned; state = <-states {
				}
			}
			if c.away {
				s.Stop()
			}
			require.NoError(t, caller.Close())
			if c.away {
				s.Run()
				s.PassTime(slow().Budget.UncertainAfter) // so long a restarted sidecar waits for the caller
			}
			r := <-s.Authority.Releases()
			require.Equal(t, lease.CallerGone, r.Why)
			require.Equal(t, c.unknown, r.Unknown)
			reason := "it was killed before it had ended"
			if c.away { // nobody has seen the caller leave, and its process is this test
				reason = "its hold has ended, and its process may still run"
			}
			for _, e := range r.Left {
				require.Equal(t, []string{"command", "migrate", reason}, []string{e.Provider, e.Operation, e.Reason})
			}
		})
	}
}

func TestBusyScopeNamesItsHolder(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	other := s.Authority.Occupy(prod(t))
	for _, wait := range []time.Duration{0, 200 * time.Millisecond} {
		_, err := dial(t, s).Acquire(within(t), prod(t), client.Wait(wait))
		var busy *client.BusyError
		require.ErrorAs(t, err, &busy)
		require.Equal(t, other.Node, busy.Holder.Node)
		require.Equal(t, other.Epoch, busy.Holder.Epoch)
		require.Equal(t, other.Holder, busy.Holder.Holder)
		require.True(t, busy.Holder.Alive)
		require.Equal(t, wait > 0, busy.Waited)
	}
}

func TestWaitEndsWithTheGrant(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(prod(t))
	waiting := make(chan client.Event, 16)
	go func() {
		<-waiting
		s.Authority.Vacate(prod(t))
	}()
	h, err := dial(t, s).Acquire(within(t), prod(t), client.Wait(patience), client.OnEvent(func(e client.Event) {
		if e.State == ownership.Waiting {
			select {
			case waiting <- e:
			default:
			}
		}
	}))
	require.NoError(t, err)
	require.Equal(t, sidecartest.FirstEpoch+1, h.Token(), "above the one before")
}

func TestGivenUpWaitHoldsNothing(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(prod(t))
	ctx, cancel := context.WithCancel(within(t))
	c := dial(t, s)
	_, err := c.Acquire(ctx, prod(t), client.Wait(patience), client.OnEvent(func(e client.Event) {
		if e.State == ownership.Waiting {
			cancel()
		}
	}))
	require.ErrorIs(t, err, context.Canceled)
	s.Authority.Vacate(prod(t))
	_, err = c.Acquire(within(t), prod(t), client.Wait(patience))
	require.NoError(t, err)
}

func TestAcquire_BlocksNothingIfItGivesUpAtItsGrant(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	next := dial(t, s)
	ctx, cancel := context.WithCancel(within(t))
	var nextErr error
	_, err := dial(t, s).Acquire(ctx, prod(t), client.OnEvent(func(e client.Event) {
		if e.State == ownership.Owned && ctx.Err() == nil { // Acquire learns of the grant only after this
			cancel()
			_, nextErr = next.Acquire(within(t), prod(t), client.Wait(patience))
		}
	}))
	require.ErrorIs(t, err, context.Canceled)
	require.NoError(t, nextErr)
}

func TestRefusalsAreTyped(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Reject(prod(t), lease.Answer{Code: lease.Rejected, Reason: lease.ScopeBlocked, Detail: "somebody must look"})
	_, err := dial(t, s).Acquire(within(t), prod(t))
	var refused *client.RefusedError
	require.ErrorAs(t, err, &refused)
	require.Len(t, refused.Request, 26, "the id of the refusal")
	refused.Request = ""
	require.Equal(t, client.RefusedError{Reason: "blocked", Detail: "blocked: somebody must look", Scope: "acme/environment:prod", Cause: "blocked"}, *refused)
	require.EqualError(t, err, "blocked: somebody must look. "+lease.AdviseAtBlock(""))
	s.Stop()
	_, err = dial(t, s).Acquire(within(t), prod(t))
	require.ErrorIs(t, err, client.ErrUnreachable)
}

func TestFC27_CauseOfALossNamesTheSuccessor(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{OnUncleanEnd: lease.FreeAfter})
	h, err := dial(t, s).Acquire(within(t), prod(t))
	require.NoError(t, err)
	s.Authority.Preempt(prod(t))
	var lost *client.LostError
	require.ErrorAs(t, cause(t, h), &lost)
	require.Equal(t, string(ownership.Superseded), lost.Reason)
	require.Equal(t, "node-b", lost.Successor.Node)
	require.Equal(t, sidecartest.FirstEpoch+1, lost.Successor.Epoch)
	require.Equal(t, "acme/environment:prod with epoch 1099511627777 was lost: superseded (by deployment:web-42); deployment:web-42 on node node-b holds it with epoch 1099511627778", lost.Error())
}

// TestALossThatWasNotReadYetIsKnownAfterTheRelease, as in a process that wakes up to the end of its
// work and to the loss at once.
func TestALossThatWasNotReadYetIsKnownAfterTheRelease(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	unread := make(chan struct{}, 1)
	h, err := dial(t, s).Acquire(within(t), prod(t), client.OnEvent(func(e client.Event) {
		if e.State == ownership.Lost && t.Context().Err() == nil {
			unread <- struct{}{}
			<-t.Context().Done()
		}
	}))
	require.NoError(t, err)
	s.Authority.ForceRelease(prod(t), "oncall-1", "it hangs")
	<-unread
	require.NoError(t, h.LostBeforeRelease())
	_, _ = h.Release(within(t)) // it fails if the sidecar has forgotten the hold already
	require.ErrorContains(t, h.LostBeforeRelease(), "was lost: revoked (released by person:oncall-1: it hangs)")
}

func TestFC27_CauseOfAnOutageIsNotASuccessor(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h, err := dial(t, s).Acquire(within(t), prod(t))
	require.NoError(t, err)
	s.SkipToDeadline()
	var lost *client.LostError
	require.ErrorAs(t, cause(t, h), &lost)
	require.Equal(t, string(ownership.Expired), lost.Reason)
	require.Nil(t, lost.Successor)
}

func TestFC25_DeadlineHoldsWithoutTheSidecar(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Brief(time.Second, 0)})
	uncertain := make(chan struct{}, 1)
	h, err := dial(t, s).Acquire(within(t), prod(t), client.OnEvent(func(e client.Event) {
		if e.State == ownership.Uncertain {
			select {
			case uncertain <- struct{}{}:
			default:
			}
		}
	}))
	require.NoError(t, err)
	s.Stop()
	<-uncertain
	require.NoError(t, h.Context().Err(), "uncertain is not lost")
	var lost *client.LostError
	require.ErrorAs(t, cause(t, h), &lost)
	require.Contains(t, lost.Detail, "deadline passed") // the rest differs if the machine has stalled
}

func TestHoldGoesOnWithTheNextSidecar(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	states := make(chan ownership.State, 64)
	h, err := dial(t, s).Acquire(within(t), prod(t), client.OnEvent(func(e client.Event) { states <- e.State }))
	require.NoError(t, err)
	before := h.Token()
	s.Stop()
	for (<-states) != ownership.Uncertain {
	}
	s.Run()
	for (<-states) != ownership.Owned {
	}
	require.NoError(t, h.Context().Err())
	require.Equal(t, before, h.Token(), "the same term")
	_, err = h.Release(within(t))
	require.NoError(t, err)
}

// TestASidecarThatStandsStillForAMomentIsNotAway: a machine that starts many jobs at once
// keeps everybody waiting for a second.
func TestASidecarThatStandsStillForAMomentIsNotAway(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	c, err := client.DialFunc(func(ctx context.Context) (net.Conn, error) {
		deadline, ok := ctx.Deadline()
		if !ok || time.Until(deadline) < 2*time.Second {
			return nil, fmt.Errorf("it is given up at %s", deadline)
		}
		return (&net.Dialer{}).DialContext(ctx, "unix", s.Socket)
	})
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	_, err = c.Acquire(within(t), prod(t))
	require.NoError(t, err)
}

func TestARepeatWithTheSameCommandIDGetsTheSameHold(t *testing.T) {
	t.Parallel()
	c, id := dial(t, sidecartest.Start(t, slow())), client.CommandID(ulid.Make().String())
	first, err := c.Acquire(within(t), prod(t), id)
	require.NoError(t, err)
	again, err := c.Acquire(within(t), prod(t), id)
	require.NoError(t, err)
	require.Equal(t, first.Lease(), again.Lease())
}

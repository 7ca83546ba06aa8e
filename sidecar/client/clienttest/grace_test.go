package clienttest_test

import (
	"context"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/clienttest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	grace  = 5 * time.Minute
	outage = 2 * time.Minute // longer than every timeout of the library
)

func runWithGrace(t *testing.T, test func(*testing.T, *clienttest.Cluster)) {
	cfg := withPlans(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNoContent) })
	cfg.Grace = grace
	clienttest.Run(t, cfg, test)
}

// suspend returns a hold that has asked for the grace, after its hard deadline.
func suspend(t *testing.T, c *clienttest.Cluster, name string) *client.Hold {
	t.Helper()
	hold := acquire(t, c, name, client.Grace())
	c.Node("build-1").Disconnect()
	c.Advance(20 * time.Second)
	require.NoError(t, hold.Context().Err())
	require.Equal(t, ownership.Uncertain, hold.Current().State)
	return hold
}

// startWaitingCall returns the result of a call that has not returned during the outage.
func startWaitingCall[T any](t *testing.T, c *clienttest.Cluster, call func() T) <-chan T {
	t.Helper()
	result := make(chan T, 1)
	go func() { result <- call() }()
	c.Advance(outage)
	require.Empty(t, result, "the call has not waited")
	return result
}

func release(t *testing.T, hold *client.Hold) func() error {
	return func() error {
		_, err := hold.Release(t.Context(), client.Succeeded())
		return err
	}
}

func requireLost(t *testing.T, err error) {
	t.Helper()
	require.ErrorAs(t, err, new(*client.LostError))
}

func TestGrace_EndsWithoutAConfirmation(t *testing.T) {
	runWithGrace(t, func(t *testing.T, c *clienttest.Cluster) {
		hold := suspend(t, c, prod)
		c.Advance(grace - time.Minute)
		require.NoError(t, hold.Context().Err())
		c.Advance(time.Minute)
		requireLost(t, context.Cause(hold.Context()))
		requireLost(t, release(t, hold)())
	})
}

func TestGrace_IsOnlyForThoseWhoAsk(t *testing.T) {
	runWithGrace(t, func(t *testing.T, c *clienttest.Cluster) {
		plain := acquire(t, c, lock)
		hold := suspend(t, c, prod)
		requireLost(t, context.Cause(plain.Context()))
		requireLost(t, release(t, plain)())

		watcher := c.Node("build-1").Client()
		readFirstEvent := func(follow func(context.Context, string, func(client.Event)) error) (first client.Event) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			require.ErrorIs(t, follow(ctx, hold.Key(), func(e client.Event) { first = e; stop() }), context.Canceled)
			return first
		}
		require.Zero(t, readFirstEvent(watcher.Follow).GraceUntil)
		require.Equal(t, hold.Current().GraceUntil, readFirstEvent(watcher.FollowWithGrace).GraceUntil)
	})
}

func TestGrace_LetsAWriteWait(t *testing.T) {
	runWithGrace(t, func(t *testing.T, c *clienttest.Cluster) {
		hold := suspend(t, c, prod)
		status := startWaitingCall(t, c, func() int { return send(hold, http.MethodPut) })
		c.Node("build-1").Reconnect()
		require.Equal(t, http.StatusNoContent, <-status)
	})
}

func TestGrace_LetsCallsWaitForTheVerdict(t *testing.T) {
	for name, call := range map[string]func(*testing.T, *client.Client, *client.Hold) error{
		"Release": func(t *testing.T, _ *client.Client, h *client.Hold) error { return release(t, h)() },
		"Work":    func(t *testing.T, _ *client.Client, h *client.Hold) error { return h.Work(t.Context(), "migration") },
		"Begin": func(t *testing.T, _ *client.Client, h *client.Hold) error {
			_, err := h.Begin(t.Context(), client.Undertaking{Provider: "git", Operation: "push"})
			return err
		},
		"a nested Acquire": func(t *testing.T, step *client.Client, h *client.Hold) error {
			_, err := step.Acquire(t.Context(), h.Scope(), client.Parent(h.Key()))
			return err
		},
	} {
		for verdict, hasSuccessor := range map[string]bool{"confirmed": false, "lost": true} {
			t.Run(name+"/"+verdict, func(t *testing.T) {
				runWithGrace(t, func(t *testing.T, c *clienttest.Cluster) {
					hold := suspend(t, c, lock)
					step := c.Node("build-1").Client()
					result := startWaitingCall(t, c, func() error { return call(t, step, hold) })
					if hasSuccessor {
						c.Occupy(c.Scope(lock))
					}
					c.Node("build-1").Reconnect()
					err := <-result
					require.Equal(t, hasSuccessor, err != nil, "%v", err)
				})
			})
		}
	}
}

func TestRelease_ReturnsTheLossOfASuspendedHold(t *testing.T) {
	runWithGrace(t, func(t *testing.T, c *clienttest.Cluster) {
		hold := suspend(t, c, lock)
		result := startWaitingCall(t, c, release(t, hold))
		_, err := c.Occupy(c.Scope(lock)).Release(t.Context())
		require.NoError(t, err)
		c.Node("build-1").Reconnect()
		requireLost(t, <-result)
	})
}

func TestRelease_OfASuspendedHoldEndsWithItsContext(t *testing.T) {
	runWithGrace(t, func(t *testing.T, c *clienttest.Cluster) {
		hold := suspend(t, c, prod)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_, err := hold.Release(ctx)
		require.Error(t, err)
		require.Error(t, ctx.Err())
		<-hold.Ended()
	})
}

func TestDetach_KeepsTheGrace(t *testing.T) {
	runWithGrace(t, func(t *testing.T, c *clienttest.Cluster) {
		hold := suspend(t, c, prod)
		require.NoError(t, hold.Detach(t.Context(), time.Hour))
		c.Advance(outage)
		c.Node("build-1").Reconnect()
		step := acquire(t, c, prod, client.Parent(hold.Key()))
		require.Equal(t, hold.Lease(), step.Lease())
	})
}

func TestWork_CancelsTheGraceUntilItEnds(t *testing.T) {
	runWithGrace(t, func(t *testing.T, c *clienttest.Cluster) {
		busy, idle := acquire(t, c, prod, client.Grace()), acquire(t, c, lock, client.Grace())
		require.NoError(t, busy.Work(t.Context(), "migration"))
		require.NoError(t, idle.Work(t.Context(), "migration"))
		require.NoError(t, idle.Work(t.Context(), ""))
		c.Node("build-1").Disconnect()
		c.Advance(20 * time.Second)
		requireLost(t, context.Cause(busy.Context()))
		require.NoError(t, idle.Context().Err())
	})
}

package clienttest_test

import (
	"context"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/clienttest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	prod = "acme/environment:prod" // is blocked after an unclean end
	lock = "acme/custom:lock"      // is free after one
)

func acquire(t *testing.T, c *clienttest.Cluster, name string, opts ...client.Option) *client.Hold {
	t.Helper()
	hold, err := c.Node("build-1").Client().Acquire(t.Context(), c.Scope(name), opts...)
	require.NoError(t, err)
	return hold
}

func withPlans(handler http.HandlerFunc) clienttest.Config {
	return clienttest.Config{Providers: map[string]http.Handler{"plans": handler}}
}

// send returns the status of one request to the provider plans, or 0 without a response.
func send(hold *client.Hold, method string) int {
	plans, err := hold.HTTPClient("plans")
	if err != nil {
		return 0
	}
	req, _ := http.NewRequest(method, "http://plans/prod", nil)
	resp, err := plans.Do(req)
	if err != nil {
		return 0
	}
	defer resp.Body.Close()
	return resp.StatusCode
}

func TestAConnectedNodeKeepsItsLease(t *testing.T) {
	clienttest.Run(t, withPlans(func(http.ResponseWriter, *http.Request) {}), func(t *testing.T, c *clienttest.Cluster) {
		hold := acquire(t, c, prod)
		c.Advance(5 * time.Minute)
		require.Equal(t, http.StatusOK, send(hold, http.MethodGet))
		require.Equal(t, http.StatusOK, send(hold, http.MethodPut))
		unknown, err := hold.Release(t.Context())
		require.NoError(t, err)
		require.Zero(t, unknown)
		require.Empty(t, c.Leases(c.Scope(prod)))
	})
}

func TestAnUncertainHoldRecoversWhenItsNodeReconnects(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		hold := acquire(t, c, prod)
		c.Node("build-1").Disconnect()
		c.Advance(10 * time.Second)
		require.Equal(t, ownership.Uncertain, hold.Current().State)
		c.Node("build-1").Reconnect()
		c.Advance(time.Minute)
		require.Equal(t, ownership.Owned, hold.Current().State)
	})
}

func TestAFrozenNodeLearnsOfTheLossWhenItThaws(t *testing.T) {
	var tokens []string
	cfg := withPlans(func(_ http.ResponseWriter, r *http.Request) { tokens = append(tokens, r.Header.Get("Fencing-Token")) })
	clienttest.Run(t, cfg, func(t *testing.T, c *clienttest.Cluster) {
		hold := acquire(t, c, lock)
		c.Node("build-1").Freeze()
		successor := c.Occupy(c.Scope(lock), client.Wait(time.Minute))
		require.Equal(t, http.StatusOK, send(successor, http.MethodPut))
		require.NoError(t, hold.Context().Err())

		late := make(chan int)
		go func() { late <- send(hold, http.MethodPut) }()
		c.Advance(time.Minute)
		c.Node("build-1").Thaw()
		require.Equal(t, http.StatusPreconditionFailed, <-late)
		require.ErrorAs(t, hold.Work(t.Context(), "migrate"), new(*client.LostError))
		require.ErrorAs(t, context.Cause(hold.Context()), new(*client.LostError))
		require.Equal(t, []string{fmt.Sprint(successor.Token())}, tokens)
	})
}

func TestAForcedReleaseEndsTheContext(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		hold := acquire(t, c, prod)
		c.ForceRelease(c.Scope(prod), "wrong version")
		require.ErrorAs(t, context.Cause(hold.Context()), new(*client.LostError))
		require.ErrorContains(t, context.Cause(hold.Context()), "wrong version")
	})
}

func TestAWaiterFollowsAnotherHolder(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		other, began := c.Occupy(c.Scope(prod)), time.Now()
		_, err := c.Node("build-1").Client().Acquire(t.Context(), c.Scope(prod))
		require.ErrorAs(t, err, new(*client.BusyError))

		time.AfterFunc(time.Minute, func() { other.Release(t.Context()) })
		require.Greater(t, acquire(t, c, prod, client.Wait(time.Hour)).Token(), other.Token())
		require.WithinDuration(t, began.Add(time.Minute), time.Now(), time.Second)
	})
}

func TestAnUnknownOutcomeBlocksTheScope(t *testing.T) {
	cfg := withPlans(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) })
	clienttest.Run(t, cfg, func(t *testing.T, c *clienttest.Cluster) {
		hold := acquire(t, c, prod)
		send(hold, http.MethodPost)
		unknown, err := hold.Release(t.Context())
		require.NoError(t, err)
		require.Equal(t, 1, unknown)
		_, err = c.Node("build-2").Client().Acquire(t.Context(), c.Scope(prod))
		require.ErrorContains(t, err, "blocked")

		c.Reopen(c.Scope(prod), effect.Failed)
		acquire(t, c, prod)
	})
}

func TestAClosedClientLeavesItsWorkUnknown(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		controller := c.Node("build-1").Client()
		hold, err := controller.Acquire(t.Context(), c.Scope(prod))
		require.NoError(t, err)
		require.NoError(t, hold.Work(t.Context(), "migration"))
		_, err = hold.Begin(t.Context(), client.Undertaking{Provider: "git", Operation: "push", Safety: effect.ManualOnly})
		require.NoError(t, err)
		require.NoError(t, controller.Close())
		c.Advance(0)
		require.ErrorContains(t, context.Cause(hold.Context()), "the client was closed")
		c.Advance(time.Minute)
		_, err = c.Node("build-2").Client().Acquire(t.Context(), c.Scope(prod))
		require.ErrorContains(t, err, "blocked")
	})
}

func TestTwoNodesExecuteARequestOnce(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		key := idempotency.Name{Tenant: "acme", Operation: "publish", Subject: "web", Key: "v1"}
		for _, name := range []string{"build-1", "build-2"} {
			ref, err := c.Node(name).Client().Once(t.Context(), key, idempotency.Request{}, func(context.Context) (string, error) {
				c.Advance(time.Minute)
				return name, nil
			})
			require.NoError(t, err)
			require.Equal(t, "build-1", ref)
		}
	})
}

func TestATestMayEndWithAFrozenNodeAndARunningRequest(t *testing.T) {
	cfg := withPlans(func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	clienttest.Run(t, cfg, func(t *testing.T, c *clienttest.Cluster) {
		go send(acquire(t, c, prod), http.MethodPut)
		c.Node("build-1").Disconnect()
		c.Node("build-1").Freeze()
	})
}

func TestCallsOfAFrozenNodeEndWithTheirContext(t *testing.T) {
	clienttest.Run(t, clienttest.Config{}, func(t *testing.T, c *clienttest.Cluster) {
		hold, unconnected := acquire(t, c, prod), c.Node("build-1").Client()
		c.Node("build-1").Freeze()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		errs := make(chan error)
		for range 3 {
			go func() { errs <- hold.Work(ctx, "migration") }()
			go func() {
				_, err := unconnected.Acquire(ctx, c.Scope(lock))
				errs <- err
			}()
		}
		for range 6 {
			require.Error(t, <-errs)
		}
	})
}

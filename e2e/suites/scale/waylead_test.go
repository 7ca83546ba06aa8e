package scale_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// BenchmarkWayJobLead times the passes of a controller, and the change of its leader.
func BenchmarkWayJobLead(b *testing.B) {
	defer slog.SetLogLoggerLevel(slog.SetLogLoggerLevel(slog.LevelWarn))
	var writes atomic.Int64
	plans := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { writes.Add(1) }))
	b.Cleanup(plans.Close)
	r := startRunner(b, cluster.Provider{Name: "plans", URL: plans.URL})
	caller := dialSidecar(b, r.sidecar.Socket)
	shop := parseScope(b, "acme/custom:shop")

	leadsPasses := func(n int) time.Duration {
		ctx, stop := context.WithCancel(b.Context())
		defer stop()
		before := writes.Load()
		passes := 0
		began := time.Now()
		caller.Lead(ctx, shop, client.RepeatEvery(0, func(passCtx context.Context, hold *client.Hold) error {
			fenced, err := hold.HTTPClient("plans")
			require.NoError(b, err)
			postPlan(b, fenced, plans.URL)
			passes++
			if passes == n {
				stop()
				<-passCtx.Done() // it ends a moment later
			}
			return nil
		}))
		took := time.Since(began)
		require.EqualValues(b, n, writes.Load()-before)
		return took
	}
	compare(b, comparison{
		name:         "`Lead`: n passes that each write",
		sizes:        tenfold(50),
		work:         leadsPasses,
		baselineName: withoutUs,
		baseline:     repeat(func() { postPlan(b, plans.Client(), plans.URL) }),
	})

	compare(b, comparison{
		name:  "`Lead`: n replicas lead in turn",
		sizes: tenfold(5),
		work: takeTurns(b, func(as client.Option, lead func(*client.Hold)) {
			ctx, stop := context.WithCancel(b.Context())
			defer stop()
			caller.Lead(ctx, shop, func(_ context.Context, hold *client.Hold) error {
				lead(hold)
				stop()
				return nil
			}, as)
		}),
		baselineName: "`Acquire` and `Release`",
		baseline: takeTurns(b, func(as client.Option, lead func(*client.Hold)) {
			hold, err := caller.Acquire(b.Context(), shop, as, client.Wait(time.Minute))
			if !assert.NoError(b, err) {
				return
			}
			lead(hold)
			_, err = hold.Release(b.Context())
			assert.NoError(b, err)
		}),
	})
}

func postPlan(b *testing.B, with *http.Client, url string) {
	response, err := with.Post(url+"/plans", "text/plain", strings.NewReader("v41"))
	require.NoError(b, err)
	require.NoError(b, response.Body.Close())
	require.Equal(b, http.StatusOK, response.StatusCode)
}

// takeTurns returns the work of n replicas that start at once. Each leads once, with a higher token than the last one.
func takeTurns(b *testing.B, runReplica func(as client.Option, lead func(*client.Hold))) work {
	return func(n int) time.Duration {
		var mu sync.Mutex
		var tokens []uint64
		lead := func(hold *client.Hold) {
			mu.Lock()
			defer mu.Unlock()
			tokens = append(tokens, uint64(hold.Token()))
		}
		var replicas sync.WaitGroup
		began := time.Now()
		for i := range n {
			as := client.As(lease.HolderController, fmt.Sprint("replica-", i))
			replicas.Go(func() { runReplica(as, lead) })
		}
		replicas.Wait()
		took := time.Since(began)
		require.Len(b, tokens, n)
		require.IsIncreasing(b, tokens)
		return took
	}
}

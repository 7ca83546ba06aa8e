package devices_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// The two kinds of request take turns, so that a busy machine slows both down alike. The named devices are
// of another model.
func TestAnyOf500DevicesCostsAtMostThreeTimesANamedOne(t *testing.T) {
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			var serving cluster.Serving
			if store == "postgres" {
				serving.PostgresURL = pgtest.Database(t)
			}
			var devices []map[string]any
			for n := range 500 {
				devices = append(devices, phoneEntry(n))
			}
			for n := range 200 {
				devices = append(devices, phoneEntry(500+n, "model", "other"))
			}
			l := startLab(t, serving, devices...)
			node := l.StartSidecar(cluster.SidecarConfig{Node: "lab-1", Session: cluster.LongSession()})
			c, err := client.Dial(node.Socket)
			require.NoError(t, err)
			defer c.Close()

			var named, chosen []time.Duration
			measure := func(into *[]time.Duration, acquire func() (*client.Hold, error)) scope.Scope {
				began := time.Now()
				h, err := acquire()
				require.NoError(t, err)
				*into = append(*into, time.Since(began))
				_, err = h.Release(t.Context())
				require.NoError(t, err)
				return h.Scope()
			}
			for n := range 200 {
				s, err := scope.New("acme", scope.Device, fmt.Sprint("rack-", 500+n))
				require.NoError(t, err)
				measure(&named, func() (*client.Hold, error) { return c.Acquire(t.Context(), s) })
				got := measure(&chosen, func() (*client.Hold, error) { return c.AcquireAny(t.Context(), []string{"model=pixel8"}) })
				require.Equal(t, fmt.Sprint("rack-", n), got.Name())
			}
			median := func(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }
			t.Logf("median of 200 requests: named %s, any of 500 %s, ratio %.2f", median(named), median(chosen), float64(median(chosen))/float64(median(named)))
			require.LessOrEqual(t, median(chosen), 3*median(named))
		})
	}
}

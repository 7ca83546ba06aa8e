//go:build linux

package main

import (
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/clienttest"
)

func TestLeader_StandbyTakesOver(t *testing.T) {
	var lastToken atomic.Value
	plans := http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		lastToken.Store(r.Header.Get("Fencing-Token"))
	})
	config := clienttest.Config{Providers: map[string]http.Handler{"plans": plans}}
	clienttest.Run(t, config, func(t *testing.T, c *clienttest.Cluster) {
		shop := c.Scope("acme/custom:shop")
		work := client.RepeatEvery(time.Second, reconcile)
		for _, node := range []string{"a", "b"} {
			sidecar := c.Node(node).Client()
			var replica sync.WaitGroup
			replica.Go(func() { sidecar.Lead(t.Context(), shop, work) })
			t.Cleanup(replica.Wait)
			c.Advance(time.Second)
		}
		require.Equal(t, "a", c.Leases(shop)[0].Node)

		c.Node("a").Disconnect()
		c.Advance(time.Minute)
		lease := c.Leases(shop)[0]
		require.Equal(t, "b", lease.Node)
		require.Equal(t, fmt.Sprint(lease.Epoch), lastToken.Load())
	})
}

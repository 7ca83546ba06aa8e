package scale_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const sharedHolders = 1000 // the limit

// BenchmarkLostHolders kills a sidecar that has all shared leases of a scope, while a deployment waits. It reports
// the slowest grant of another scope until that deployment starts.
func BenchmarkLostHolders(b *testing.B) {
	s := startSite(b)
	staging := parseScope(b, "acme/environment:staging")
	lost := s.StartSidecar(cluster.SidecarConfig{Node: "lost", Session: defaultSession()})
	healthy := s.StartSidecar(cluster.SidecarConfig{Node: "healthy", Session: defaultSession()})
	acquireShared(b, lost.Socket, staging)
	caller := dialSidecar(b, healthy.Socket)

	before, _ := s.cpuTimes()
	require.NoError(b, lost.Process.Kill())
	deployed := make(chan error, 1)
	go func() {
		_, err := caller.Acquire(b.Context(), staging, client.Wait(waitTimeout))
		deployed <- err
	}()
	slowest := measureSlowestGrant(b, caller, deployed)
	after, _ := s.cpuTimes()

	reportFigure(b, "1,000 shared holders are lost: ms of the slowest other grant", 1e3*slowest.Seconds(), measure.AtMost(1000))
	reportFigure(b, "1,000 shared holders are lost: s of the authority's CPU time", (after - before).Seconds(), measure.Target{})
}

func acquireShared(b *testing.B, socket string, s scope.Scope) {
	var caller *client.Client
	for i := range sharedHolders {
		if i%perClient == 0 {
			caller = dialSidecar(b, socket)
		}
		_, err := caller.Acquire(b.Context(), s, client.Shared(), client.Lineage(fmt.Sprint("test-", i)), client.Wait(time.Minute))
		require.NoError(b, err)
	}
}

// measureSlowestGrant acquires and releases a free scope ten times a second, until done has a result.
func measureSlowestGrant(b *testing.B, caller *client.Client, done <-chan error) (slowest time.Duration) {
	free := parseScope(b, "acme/environment:other")
	pace := time.NewTicker(100 * time.Millisecond)
	defer pace.Stop()
	for {
		select {
		case err := <-done:
			require.NoError(b, err)
			return slowest
		case <-pace.C:
		}
		began := time.Now()
		h, err := caller.Acquire(b.Context(), free, client.Wait(waitTimeout))
		require.NoError(b, err)
		slowest = max(slowest, time.Since(began))
		_, err = h.Release(b.Context())
		require.NoError(b, err)
	}
}

func dialSidecar(b *testing.B, socket string) *client.Client {
	caller, err := client.Dial(socket)
	require.NoError(b, err)
	b.Cleanup(func() { caller.Close() })
	return caller
}

func parseScope(b *testing.B, text string) scope.Scope {
	s, err := scope.Parse(text)
	require.NoError(b, err)
	return s
}

package dashboard_test

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/crowd"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	crowdNodes   = 2000
	leasesOfNode = 5
	crowdWaiters = 5000
	crowdDomains = 50
	longQueue    = 900 // of them wait for one scope; the others are spread over 820
	rounds       = 40
	target       = 200 * time.Millisecond
)

func heldScope(node, i int) string { return fmt.Sprintf("acme/environment:service-%04d-%d", node, i) }

// BenchmarkPages reports the 95th percentile of each page beside 2,000 nodes, 10,000 leases, 5,000
// waiters, 42 blocked scopes and 50 domains, while leases come and go and another page follows the
// changes. It measures until the last byte has arrived, so the time at the server is shorter.
func BenchmarkPages(b *testing.B) {
	for _, store := range []string{"sqlite", "postgres"} {
		b.Run(store, func(b *testing.B) {
			serving := cluster.Serving{Timing: map[string]any{"sweep_grace": "500ms"}, More: asSite(b, "east")}
			if store == "postgres" {
				serving.PostgresURL = pgtest.Database(b)
			}
			s := startStack(b, serving)
			nodes, request := s.startCrowd()
			s.withWest()
			for i := range crowdDomains {
				s.retryCommand("domains", "standby", fmt.Sprintf("globex/environment:region-%d-*", i), "--site", "west", "--reason", "in case of fire")
			}
			v := s.signInAs("oncall-1")
			v.waitForText("/leases", "10,000 leases are held")
			v.waitForText("/waiting", "5,000 jobs wait")
			v.waitForText("/blocked", "42 scopes are closed")
			v.followEvents()
			go churnLeases(b.Context(), nodes.Nodes[0])
			b.ReportMetric(float64(v.measurePages(busyPages(request)).Milliseconds()), "worst-p95-ms")
			b.Logf("%d heartbeats, %d failed", nodes.Renewed.Load(), nodes.Failed.Load())
		})
	}
}

// startCrowd returns the crowd, and the last request of the long queue.
func (s *stack) startCrowd() (*crowd.Crowd, string) {
	dead := s.startNode("node-a", "", shortSession())
	s.acquireScopes(dead, "deployment:fleet-7", serviceScopes(42)...)
	require.NoError(s.t, dead.Kill())
	c, err := crowd.Gather(s.t.Context(), s.Authority, crowd.Config{Nodes: crowdNodes, TTL: time.Minute, Interval: 3 * time.Second})
	require.NoError(s.t, err)
	require.NoError(s.t, c.Each(func(node int, n *crowd.Node) (err error) {
		for i := 0; i < leasesOfNode && err == nil; i++ {
			_, err = n.Hold(heldScope(node, i), fmt.Sprintf("web-%d-%d", node, i))
		}
		return err
	}))
	require.NoError(s.t, c.Each(func(node int, n *crowd.Node) (err error) {
		for w := node; w < crowdWaiters-1 && err == nil; w += crowdNodes {
			_, err = n.Wait(heldScope(max(w-longQueue+5, 0)/5, 0), fmt.Sprintf("next-%d", w))
		}
		return err
	}))
	request, err := c.Nodes[1].Wait(heldScope(0, 0), "last")
	require.NoError(s.t, err)
	return c, request
}

func busyPages(request string) []string {
	return []string{
		"/", "/leases", "/leases?sort=scope&after=9000", "/leases?q=service-1*-3", "/leases?state=ended", "/waiting", "/blocked", "/reservations",
		"/freeze?on=acme/environment:service-1*", "/reserve", "/calls", "/nodes", "/node?n=runner-00000", "/revoke?n=runner-00000", "/audit",
		"/audit?by=everybody", "/authority", "/legend", "/find?q=service-12", "/find?q=srevice-1999", scopePage(heldScope(0, 0)), scopePage(serviceScopes(1)[0]),
		scopePage(heldScope(0, 0)) + "&at=now",
		"/force-release?s=" + heldScope(0, 0), "/open-unchecked?s=" + serviceScopes(1)[0], "/job?id=" + request, "/priority?id=" + request,
		"/sites", "/domain?d=acme/*", "/handover?d=acme/*", "/standby?d=acme/*", "/take-over?d=acme/*", "/open-domain?d=acme/*",
	}
}

// followEvents keeps the stream of events open, as another person's page does.
func (v visitor) followEvents() {
	resp, err := v.HTTP.Get(v.Base + "/events")
	require.NoError(v.t, err)
	v.t.Cleanup(func() { resp.Body.Close() })
	go io.Copy(io.Discard, resp.Body)
}

// churnLeases takes and gives back ten leases a second.
func churnLeases(ctx context.Context, n *crowd.Node) {
	for clock.Wait(ctx, clock.System(), often) == nil {
		if ref, err := n.Hold("acme/workflow-group:lint", "lint"); err == nil {
			_ = n.Release(ref) // the next round shows a failure
		}
	}
}

// measurePages loads the pages in turns, and returns the worst 95th percentile.
func (v visitor) measurePages(pages []string) (worst time.Duration) {
	took := map[string][]time.Duration{}
	for range rounds {
		for _, path := range pages {
			began := time.Now()
			require.Equal(v.t, http.StatusOK, v.open(path).Status, path)
			took[path] = append(took[path], time.Since(began))
		}
	}
	for _, path := range pages {
		slices.Sort(took[path])
		p95 := took[path][rounds*95/100-1]
		fmt.Printf("  median %4d ms  p95 %4d ms  %s\n", took[path][rounds/2].Milliseconds(), p95.Milliseconds(), path)
		worst = max(worst, p95)
	}
	if worst > target {
		v.t.Errorf("the slowest page has a 95th percentile of %s, above %s", worst, target)
	}
	return worst
}

package scale_test

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"runtime/debug"
	"strconv"
	"testing"
	"time"

	"github.com/dustin/go-humanize"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/crowd"
	"github.com/forgeyard/concurrency/e2e/measure"
)

const (
	leasesOfNode = 10
	heirs        = 100 // requests that wait for scopes of the fleet when it dies
)

func leasedScope(node, i int) string { return fmt.Sprintf("acme/environment:service-%05d-%d", node, i) }

// BenchmarkFleet connects 10,000 nodes with ten leases each, and watches them renew. Then all nodes
// vanish at once, and it measures how the authority recovers their leases.
func BenchmarkFleet(b *testing.B) {
	nodes, err := strconv.Atoi(cmp.Or(os.Getenv("NODES"), "10000"))
	require.NoError(b, err, "NODES")
	require.GreaterOrEqual(b, nodes, heirs, "NODES")
	f := &fleet{site: startSite(b), name: humanize.Comma(int64(nodes)) + " sidecars"}
	alive, vanish := context.WithCancel(b.Context())
	defer vanish()
	f.connectNodes(alive, nodes)
	require.NoError(b, f.Each(func(node int, n *crowd.Node) (err error) {
		for i := 0; i < leasesOfNode && err == nil; i++ {
			_, err = n.Hold(leasedScope(node, i), n.Name)
		}
		return err
	}))
	if os.Getenv("LONG") != "" {
		f.measureRenewals(5 * time.Minute)
	} else {
		f.measureRenewals(30 * time.Second)
	}
	f.measureRecovery(vanish)
}

type fleet struct {
	*site
	*crowd.Crowd
	name string
}

// connectNodes reports what the authority allocates for a node without leases.
func (f *fleet) connectNodes(ctx context.Context, nodes int) {
	ownBefore, liveBefore := f.readMemory("alone-heap")
	var err error
	f.Crowd, err = crowd.Gather(ctx, f.Authority, crowd.Config{Nodes: nodes, TTL: ttl, Interval: interval})
	require.NoError(f.b, err)
	<-time.After(interval) // each has renewed
	own, live := f.readMemory("fleet-heap")
	reportFigure(f.b, f.name+": KB of heap and stacks of the authority for each", (live-liveBefore)/1e3/float64(nodes), measure.AtMost(75))
	reportFigure(f.b, f.name+": the same with garbage that is not collected yet", (own-ownBefore)/1e3/float64(nodes), measure.Target{})
}

// measureRenewals reports what renewals cost. No lease may be lost meanwhile.
func (f *fleet) measureRenewals(length time.Duration) {
	updates := func() (all, heapOnly float64) {
		const from = "::float8 FROM pg_stat_user_tables WHERE relname = 'session'"
		return f.queryNumber("SELECT n_tup_upd" + from), f.queryNumber("SELECT n_tup_hot_upd" + from)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // real nodes do not share one garbage collector
	all, heapOnly := updates()
	authority, postgres := f.cpuTimes()
	f.TakeDelays()
	written := f.startProfile("fleet", length)
	<-time.After(length)
	delays := f.TakeDelays()
	authorityAfter, postgresAfter := f.cpuTimes()
	allAfter, heapOnlyAfter := updates()
	written()

	name := fmt.Sprintf("%s with ten leases each, %.0f s: ", f.name, length.Seconds())
	lost := float64(leasesOfNode*len(f.Nodes)) - f.queryNumber("SELECT count(*)::float8 FROM lease WHERE state = 'live'")
	reportFigure(f.b, name+"leases lost", lost, measure.AtMost(0))
	reportFigure(f.b, name+"cores of authority and Postgres", float64(authorityAfter-authority+postgresAfter-postgres)/float64(length), measure.AtMost(1.2))
	reportFigure(f.b, name+"cores of Postgres alone", float64(postgresAfter-postgres)/float64(length), measure.Target{})
	reportFigure(f.b, name+"p50 of a heartbeat, ms", 1e3*measure.Percentile(delays, 50).Seconds(), measure.AtMost(25))
	reportFigure(f.b, name+"p99 of a heartbeat, ms", 1e3*measure.Percentile(delays, 99).Seconds(), measure.Target{})
	reportFigure(f.b, name+"slowest heartbeat, ms", 1e3*measure.Percentile(delays, 100).Seconds(), measure.AtMost(3000))
	reportFigure(f.b, name+"heap-only updates of sessions, %", 100*(heapOnlyAfter-heapOnly)/(allAfter-all), measure.AtLeast(95))
	require.Zero(f.b, lost)
	require.Zero(f.b, f.Failed.Load(), "heartbeats that failed")
}

// measureRecovery lets the nodes vanish while another node waits for some of their scopes. The times count
// from the moment at which a lease may be granted again: the end of its session, and the lock delay.
func (f *fleet) measureRecovery(vanish func()) {
	survivor := f.connectCrowd("survivor", 1).Nodes[0]
	for i := range heirs {
		_, err := survivor.Wait(leasedScope(i*len(f.Nodes)/heirs, 0), fmt.Sprint("heir-", i))
		require.NoError(f.b, err)
	}
	vanish()
	<-time.After(ttl - interval)
	written := f.startProfile("dead", 10*time.Second)
	waitUntil(f.b, "leases of dead nodes remain", func() bool {
		<-time.After(sweep) // the question must not keep Postgres busy
		return f.queryNumber("SELECT count(*)::float8 FROM lease WHERE state <> 'ended' AND node <> $1", survivor.Name) == 0
	})
	written()
	waitUntil(f.b, "waiters were not served", func() bool {
		return f.queryNumber("SELECT count(*)::float8 FROM lease WHERE node = $1", survivor.Name) == heirs
	})

	const granted = `(extract(epoch FROM next.acquired_at - s.expires_at))::float8 FROM lease next
		JOIN lease dead ON dead.scope_id = next.scope_id AND dead.node <> next.node JOIN session s ON s.id = dead.session WHERE next.node = $1`
	const ended = `SELECT extract(epoch FROM max(l.ended_at) - min(s.expires_at))::float8 FROM lease l JOIN session s ON s.id = l.session WHERE l.node <> $1`
	late := func(query string) float64 { return f.queryNumber(query, survivor.Name) - lockDelay.Seconds() }
	name := humanize.Comma(int64(leasesOfNode*len(f.Nodes))) + " leases of dead nodes: "
	reportFigure(f.b, name+"seconds until the first waiter is granted", late("SELECT min"+granted), measure.AtMost(sweep.Seconds()))
	reportFigure(f.b, name+"seconds until the last of 100 waiters is granted", late("SELECT max"+granted), measure.Target{})
	reportFigure(f.b, name+"seconds until all have ended", late(ended), measure.AtMost(60))
	require.GreaterOrEqual(f.b, late("SELECT min"+granted), 0.0, "a scope was granted before the lock delay was over")
}

package failover_test

import (
	"context"
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/promise"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
)

// clockSlack covers what the test cannot time exactly: it probes the database four times a second, a write
// takes a moment, and Kubernetes stores whole seconds.
const clockSlack = 2 * time.Second

func TestEveryKindOfJob_OutlastsFailoversAndRestarts(t *testing.T) {
	skipUnlessLong(t)
	f := startMixedFleet(t, synchronous, "")
	kill := func(primary, standby *member) { f.db.killPrimary(primary, standby) }
	for _, signal := range []syscall.Signal{syscall.SIGKILL, syscall.SIGTERM} {
		f.runThroughOutage("kill -9 of the primary", f.failOver(kill), nil)
		f.runThroughOutage("all replicas away ("+signal.String()+")", f.stopReplicas(signal, 90*time.Second), nil)
		f.runThroughOutage("a rolling restart in a switchover", f.failOver(f.db.switchOver), f.restartReplicas)
		f.runThroughOutage("a rolling restart in a failover", f.failOver(kill), f.restartReplicas)
	}
	f.finish()
}

func TestEveryKindOfJob_OutlastsMoreWithTheMainRecipe(t *testing.T) {
	skipUnlessLong(t)
	f := startMixedFleet(t, strict, "lossless")
	f.runThroughOutage("a replica dies with the primary", f.failOver(f.killReplicaAndPrimary), nil)
	f.restartAuthority(f.Replicas[1])
	f.db.setLeaderTTL(60)
	o := f.runThroughOutage("a failover of 60 s", f.failOver(func(primary, standby *member) { f.db.killPrimary(primary, standby) }), nil)
	require.Greater(t, o.until.Sub(o.from), 58*time.Second)
	f.finish()
}

// mixedFleet is a fleet with every kind of job.
type mixedFleet struct {
	*fleet
	goJob      <-chan error
	controller *controller
	joinToken  string
	rounds     int
}

func startMixedFleet(t *testing.T, mode replication, failover string) *mixedFleet {
	f := &mixedFleet{fleet: startFleet(t, mode, failover)}
	f.startOtherJobs()
	f.goJob = f.startGoJob()
	f.controller = f.startController()
	f.joinToken = f.createJoinToken()
	f.awaitExpiryOfDeadRunner()
	return f
}

// disruption causes an outage and returns when that is over. It calls begun as soon as no grant is possible.
type disruption func(begun func()) outage

func (f *fleet) failOver(fail incident) disruption {
	return func(begun func()) outage {
		primary, standby := f.db.awaitHealthy()
		watching, stop := context.WithCancel(f.t.Context())
		defer stop()
		go func() {
			defer begun()
			poll.Until(time.Hour, 100*time.Millisecond, func() bool {
				_, err := f.db.queryInt(watching, "SELECT 1")
				return err != nil
			})
		}()
		return f.db.measureOutage(func() { fail(primary, standby) })
	}
}

func (f *fleet) stopReplicas(signal syscall.Signal, d time.Duration) disruption {
	return func(begun func()) outage {
		for _, a := range f.Replicas {
			require.NoError(f.t, a.Signal(signal))
		}
		for _, a := range f.Replicas {
			<-a.Gone()
		}
		o := outage{from: time.Now()}
		begun()
		require.NoError(f.t, clock.Wait(f.t.Context(), clock.System(), d))
		o.until = time.Now()
		for _, a := range f.Replicas {
			f.restartAuthority(a)
		}
		return o
	}
}

// restartReplicas restarts one after another, as a StatefulSet does.
func (f *mixedFleet) restartReplicas() {
	for _, a := range f.Replicas {
		require.NoError(f.t, a.Signal(syscall.SIGTERM))
		waitUntil(f.t, a.Name+" stops", func() bool { return hasEnded(a.Process) })
		f.restartAuthority(a)
	}
}

func (f *fleet) restartAuthority(a *cluster.Authority) {
	require.NoError(f.t, a.Resurrect(f.t.Context()))
}

// runThroughOutage lets one pod end and one start in an outage, and gives the controller work. meanwhile may be nil.
func (f *mixedFleet) runThroughOutage(name string, disrupt disruption, meanwhile func()) outage {
	f.rounds++
	ending := f.startPod(fmt.Sprint("ends-", f.rounds), f.joinToken)
	f.awaitWriteOf(ending)
	begun, ended := make(chan struct{}), make(chan outage, 1)
	go func() {
		defer close(ended) // also if the disruption fails the test
		ended <- disrupt(func() { close(begun) })
	}()
	select {
	case <-begun:
	case <-ended:
		f.t.Fatal("the outage has not begun")
	}
	f.endPod(ending)
	starting := f.startPod(fmt.Sprint("starts-", f.rounds), f.joinToken)
	scaled := make(chan struct{})
	go func() {
		defer close(scaled)
		poll.Until(lease.DefaultBudget().TTL, 200*time.Millisecond, f.controller.isUncertain) // a switchover is too short
		f.controller.addPod()
	}()
	if meanwhile != nil {
		meanwhile()
	}
	<-scaled
	o := <-ended
	require.NotZero(f.t, o.until, name)

	f.awaitWriteOf(starting)
	f.endPod(starting)
	f.requireNoHarm(name, o, starting, ending)
	return o
}

func (f *mixedFleet) requireNoHarm(name string, o outage, pods ...*pod) {
	require.Empty(f.t, f.awaitJobs(o.until), name)
	waitUntil(f.t, "the Go job writes", func() bool {
		require.Empty(f.t, f.goJob, "%s: the Go job has ended", name)
		return len(f.findWrites(func(w write) bool { return w.Path == "/plans/go" && w.at.After(o.until) })) > 0
	})
	for _, p := range pods {
		f.requirePodSucceeded(p)
	}
	require.NoError(f.t, f.runShortJob(f.sidecars[0], "environment:idle-0"), name)
	require.Empty(f.t, f.listBlockedScopes(), name)
	promise.Kept(f.t, provider.Judge(f.guard.Log(), true))

	from, until := o.from.Add(lease.DefaultBudget().UncertainAfter+clockSlack), o.until.Add(-clockSlack)
	isUncertain := func(at time.Time) bool { return at.After(from) && at.Before(until) }
	require.Empty(f.t, f.findWrites(func(w write) bool { return isUncertain(w.at) }), "%s: writes of uncertain holds", name)
	for _, at := range f.controller.awaitPods() {
		require.False(f.t, isUncertain(at), "%s: the uncertain controller has created a pod at %s", name, at)
	}
	resumed := f.findWrites(func(w write) bool { return w.Path == "/plans/short" && w.at.After(o.until) })[0].at
	f.t.Logf("%s: away for %.1f s, short jobs wrote again %.1f s later; no job lost, no scope blocked, no token fell, no write while uncertain",
		name, o.until.Sub(o.from).Seconds(), resumed.Sub(o.until).Seconds())
}

func (f *mixedFleet) finish() {
	f.finishJobs()
	require.NoError(f.t, <-f.goJob)
	require.False(f.t, hasEnded(f.controller.process), f.controller.process.Tail())
	require.Empty(f.t, f.listBlockedScopes())
}

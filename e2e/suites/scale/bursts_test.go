package scale_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const (
	burstScope    = "acme/environment:service-0"
	burstPool     = "acme/custom:pool"
	burstPipeline = "pipeline"
	// burstRunners share the jobs, so that each stays within the limit of a node.
	burstRunners = 5
)

// burstKind is a way in which many jobs get their leases at once.
type burstKind struct {
	name  string
	title string
	few   int // the large burst has ten times as many jobs
	// prepare returns the function that lets the jobs start after they have queued. With nil they do not wait.
	prepare func(s *burstSite) (letStart func())
	acquire func(s *burstSite, caller *client.Client, job int) (*client.Hold, error)
}

var burstKinds = []burstKind{
	{"widest-sets", "shared sets of 64 scopes behind a keep", countFewWideSets(), (*burstSite).keepScope, acquireSharedSet(64)},
	{"wide-sets", "shared sets of 30 scopes behind a keep", countFewWideSets(), (*burstSite).keepScope, acquireSharedSet(30)},
	{"longest-sets", "shared sets of 10 scopes behind a keep", countFewWideSets(), (*burstSite).keepScope, acquireSharedSet(10)},
	{"sets", "shared sets of 2 scopes behind a keep", 40, (*burstSite).keepScope, acquireSharedSet(2)},
	{"shared", "shared jobs behind a keep", 100, (*burstSite).keepScope, acquireSharedSet(1)},
	{"if-kept", "shared jobs beside their keep", 100, (*burstSite).keepScopeForJobs, (*burstSite).acquireIfKept},
	{"devices", "jobs for any free device", 50, (*burstSite).surveyDevices, (*burstSite).acquireDevice},
	{"frozen-devices", "jobs for any device behind a freeze", 50, (*burstSite).freezeDevices, (*burstSite).acquireDevice},
	{"reservation", "jobs of a pool with a reservation", 100, (*burstSite).reservePool, (*burstSite).acquireUnit},
	{"grace", "jobs of a pool whose holders are in their grace", 100, (*burstSite).losePoolHolders, (*burstSite).acquireUnit},
}

// countFewWideSets leaves the burst of 1,000 sets to LONG=1, because it takes minutes. Of those with 30 or 64
// scopes, the authority refuses all beyond 10,000 leases.
func countFewWideSets() int {
	if os.Getenv("LONG") != "" {
		return 100
	}
	return 10
}

// BenchmarkBursts grants n jobs at once, and then ten times as many, each on a new authority. Then all release at once.
// Meanwhile a job on another scope acquires and releases. It must not fail, and neither may a heartbeat.
func BenchmarkBursts(b *testing.B) {
	for _, store := range []string{"embedded", "postgres"} {
		for _, kind := range burstKinds {
			b.Run(store+"/"+kind.name, func(b *testing.B) {
				few := measureBurst(b, store, kind, kind.few)
				many := measureBurst(b, store, kind, 10*kind.few)
				title := fmt.Sprintf("%d %s, %s store: ", 10*kind.few, kind.title, store)
				reportCPUGrowth(b, title+"the grants", few.grants, many.grants)
				reportCPUGrowth(b, title+"the releases", few.releases, many.releases)
				if many.refused > 0 {
					reportFigure(b, title+"refused at the limit", float64(many.refused), measure.Target{})
				}
				reportFigure(b, title+"seconds until all are granted", many.untilGranted.Seconds(), measure.Target{})
				reportFigure(b, title+"ms of the slowest other grant", 1e3*many.slowestOther.Seconds(), measure.Target{})
			})
		}
	}
}

func reportCPUGrowth(b *testing.B, title string, few, many time.Duration) {
	figure := fmt.Sprintf("%s take %d ms of CPU time; a tenth of them (%d ms) = 1", title, many.Milliseconds(), few.Milliseconds())
	reportFigure(b, figure, many.Seconds()/few.Seconds(), measure.AtMost(20))
}

type burstCost struct {
	grants       time.Duration // CPU time of the authority
	releases     time.Duration
	untilGranted time.Duration
	slowestOther time.Duration
	refused      int
}

func measureBurst(b *testing.B, store string, kind burstKind, jobs int) (cost burstCost) {
	s := startBurstSite(b, store, jobs)
	letStart := kind.prepare(s)

	before := s.cpuTime()
	holds := make([]*client.Hold, jobs)
	var refused atomic.Int64
	granted := s.runJobs(s.runners, func(caller *client.Client, job int) (err error) {
		holds[job], err = kind.acquire(s, caller, job)
		if isBeyondSetLimit(err) {
			refused.Add(1)
			return nil
		}
		return err
	})
	if letStart != nil {
		waitUntil(b, "all jobs wait", func() bool { return s.countWaiters()+int(refused.Load()) == jobs })
		before = s.cpuTime()
		letStart()
	}
	began := time.Now()
	slowest := measureSlowestGrant(b, s.bystander, granted)
	cost.untilGranted = time.Since(began)
	cost.refused = int(refused.Load())
	cost.grants = s.cpuTime() - before

	before = s.cpuTime()
	released := s.runJobs(s.runners, func(_ *client.Client, job int) error {
		if holds[job] == nil {
			return nil
		}
		_, err := holds[job].Release(b.Context())
		return err
	})
	cost.slowestOther = max(slowest, measureSlowestGrant(b, s.bystander, released))
	cost.releases = s.cpuTime() - before

	log, err := os.ReadFile(s.Authority.Log)
	require.NoError(b, err)
	assert.Zero(b, strings.Count(string(log), "heartbeats not renewed"), "rounds of heartbeats that failed")
	for _, runner := range s.runners {
		log, err := os.ReadFile(runner.Log)
		require.NoError(b, err)
		assert.Zero(b, strings.Count(string(log), "a heartbeat timed out"), "heartbeats of a runner that timed out")
	}
	return cost
}

func isBeyondSetLimit(err error) bool {
	refusal, isRefusal := errors.AsType[*client.RefusedError](err)
	return isRefusal && refusal.Reason == "queue-full" && strings.Contains(refusal.Detail, "holders and waiters together")
}

// burstSite is an authority with a pool and a lab that have room for all jobs of a burst.
type burstSite struct {
	*fixture.Stack
	b         *testing.B
	jobs      int
	runners   []*cluster.Sidecar
	bystander *client.Client // of another sidecar
}

func startBurstSite(b *testing.B, store string, jobs int) *burstSite {
	s := &burstSite{Stack: fixture.New(b), b: b, jobs: jobs}
	var devices []any
	for i := range jobs {
		devices = append(devices, map[string]any{"scope": fmt.Sprint("acme/device:board-", i), "labels": map[string]any{"model": "imx8"}})
	}
	serving := cluster.Serving{
		More: map[string]any{"devices": devices},
		Policy: map[string]any{"version": 1, "rules": []any{
			map[string]any{"match": "acme/*", "why": "benchmark", "on_unclean_end": "free"},
			map[string]any{"match": burstPool, "requirement": "capacity", "capacity": jobs},
		}},
	}
	if store == "postgres" {
		postgres, err := pgtest.New(b.Context(), pgtest.Options{})
		require.NoError(b, err)
		b.Cleanup(postgres.Stop)
		serving.PostgresURL = postgres.URL("postgres")
	}
	s.StartAuthority(serving)
	for i := range burstRunners {
		s.runners = append(s.runners, s.StartSidecar(cluster.SidecarConfig{Node: fmt.Sprint("runner-", i), Session: defaultSession()}))
	}
	s.bystander = dialSidecar(b, s.StartSidecar(cluster.SidecarConfig{Node: "bystander", Session: defaultSession()}).Socket)
	return s
}

func (s *burstSite) cpuTime() time.Duration {
	t, err := measure.ProcessorTime(s.Authority.PID())
	require.NoError(s.b, err)
	return t
}

func (s *burstSite) countWaiters() int {
	return strings.Count(s.MustRun("waiters", "--limit", "1000"), "\n") - 1
}

// runJobs starts all jobs at once. The channel gets their result when all have returned.
func (s *burstSite) runJobs(on []*cluster.Sidecar, do func(caller *client.Client, job int) error) <-chan error {
	var callers []*client.Client
	var jobs errgroup.Group
	for job := range s.jobs {
		if job%perClient == 0 {
			callers = append(callers, dialSidecar(s.b, on[len(callers)%len(on)].Socket))
		}
		caller := callers[job/perClient]
		jobs.Go(func() error { return do(caller, job) })
	}
	done := make(chan error, 1)
	go func() { done <- jobs.Wait() }()
	return done
}

func (s *burstSite) keepScope() func() {
	kept := parseScope(s.b, burstScope)
	hold, err := s.bystander.Acquire(s.b.Context(), kept, client.Lineage(burstPipeline), client.KeepFor(time.Hour), client.Wait(waitTimeout))
	require.NoError(s.b, err)
	_, err = hold.Release(s.b.Context(), client.Succeeded())
	require.NoError(s.b, err)
	return func() {
		wasKept, err := s.bystander.GiveBack(s.b.Context(), kept, burstPipeline)
		require.NoError(s.b, err)
		require.True(s.b, wasKept)
	}
}

func (s *burstSite) keepScopeForJobs() func() {
	s.keepScope()
	return nil
}

// surveyDevices grants one device, because the first grant reads the whole lab.
func (s *burstSite) surveyDevices() func() {
	hold, err := s.acquireDevice(s.bystander, 0)
	require.NoError(s.b, err)
	_, err = hold.Release(s.b.Context())
	require.NoError(s.b, err)
	return nil
}

func (s *burstSite) freezeDevices() func() {
	s.surveyDevices()
	s.MustRun("freeze", "acme/device:*", "--for", "1h", "--reason", "benchmark")
	return func() { s.MustRun("unfreeze", "acme/device:*", "--reason", "benchmark") }
}

// reservePool holds the whole pool, and reserves a unit of it for tomorrow.
func (s *burstSite) reservePool() func() {
	hold, err := s.bystander.Acquire(s.b.Context(), parseScope(s.b, burstPool), client.Units(s.jobs), client.Wait(waitTimeout))
	require.NoError(s.b, err)
	s.MustRun("reserve", burstPool, "--from", "24h", "--for", "1h")
	return func() {
		_, err := hold.Release(s.b.Context())
		require.NoError(s.b, err)
	}
}

// losePoolHolders fills the pool with the jobs of one sidecar, which is killed when the others wait.
// The grants then include the time until its session has expired.
func (s *burstSite) losePoolHolders() func() {
	session := defaultSession()
	session.Grace = waitTimeout
	lost := s.StartSidecar(cluster.SidecarConfig{Node: "lost", Session: session})
	require.NoError(s.b, <-s.runJobs([]*cluster.Sidecar{lost}, func(caller *client.Client, job int) error {
		_, err := s.acquireUnit(caller, job)
		return err
	}))
	return func() { require.NoError(s.b, lost.Process.Kill()) }
}

func acquireSharedSet(width int) func(*burstSite, *client.Client, int) (*client.Hold, error) {
	return func(s *burstSite, caller *client.Client, job int) (*client.Hold, error) {
		options := []client.Option{client.Shared(), client.Lineage(fmt.Sprint("test-", job)), client.Wait(waitTimeout)}
		for i := 1; i < width; i++ {
			more, err := scope.Parse(fmt.Sprint("acme/environment:service-", i))
			if err != nil {
				return nil, err
			}
			options = append(options, client.With(more, 0))
		}
		return caller.Acquire(s.b.Context(), parseScope(s.b, burstScope), options...)
	}
}

func (s *burstSite) acquireIfKept(caller *client.Client, job int) (*client.Hold, error) {
	lineage := client.Lineage(fmt.Sprint(burstPipeline, "/test-", job))
	return caller.Acquire(s.b.Context(), parseScope(s.b, burstScope), client.Shared(), client.IfKept(), lineage, client.Wait(waitTimeout))
}

func (s *burstSite) acquireDevice(caller *client.Client, _ int) (*client.Hold, error) {
	return caller.AcquireAny(s.b.Context(), []string{"model=imx8"}, client.Patient(), client.Wait(waitTimeout))
}

func (s *burstSite) acquireUnit(caller *client.Client, _ int) (*client.Hold, error) {
	return caller.Acquire(s.b.Context(), parseScope(s.b, burstPool), client.Wait(waitTimeout))
}

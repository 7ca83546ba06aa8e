package controllers_test

import (
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/freeze"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/e2e/shards"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/lease"
)

const (
	waitTimeout  = 2 * time.Minute
	pollInterval = 200 * time.Millisecond
)

// afterSilence is the limit for a takeover from a silent replica, on a machine that does not freeze.
// It allows 20 s for the takeover, and the rest for other programs on the machine.
const afterSilence = 25 * time.Second

// startSystem starts an authority with the policy of the guide, followed by more rules. The replicas
// get a database with the guard and the table of the guide.
func startSystem(t *testing.T, moreRules ...any) *shards.Forgeyard {
	guide, err := shards.BuildGuide(t.Context(), t.TempDir())
	require.NoError(t, err)
	guide.Policy["rules"] = append(guide.Policy["rules"].([]any), moreRules...)

	stack := fixture.Start(t, cluster.Serving{
		Policy: guide.Policy,
		More:   map[string]any{"doctor": map[string]any{"long_wait": "1s"}},
	})
	system := &shards.Forgeyard{Options: stack.Options, Authority: stack.Authority, Program: guide.Program}
	system.DatabaseURL = createDatabase(t, guide.Schema)
	t.Cleanup(system.Close)
	return system
}

func startController(t *testing.T, system *shards.Forgeyard) *shards.Controller {
	c, err := shards.Start(t.Context(), system)
	require.NoError(t, err)
	t.Cleanup(c.Close)
	return c
}

// The session is long, so that even a slow machine takes over well before any timeout could have caused it.
func TestGuideController_StandbysTakeOverAfterAnExit(t *testing.T) {
	system := startSystem(t)
	system.Session = cluster.LongSession()
	hardDeadline := system.Session.TTL - system.Session.Margin
	var r shards.Result
	require.NoError(t, startController(t, system).RunExits(t.Context(), &r))
	t.Logf("%+v", r)

	require.Zero(t, r.StaleWrites)
	require.Less(t, r.Stopped, hardDeadline)
	require.Less(t, r.Killed, hardDeadline)
	require.Equal(t, [shards.Replicas]int{67, 67, 66}, r.Shards)
}

func TestGuideController_StandbysTakeOverAfterSilence(t *testing.T) {
	system := startSystem(t)
	controller := startController(t, system)
	freezes := freeze.StartWatcher(t.Context())
	pausesBefore := countExpiryPauses(t, system)
	var r shards.Result
	require.NoError(t, controller.RunSilences(t.Context(), &r))
	pauses := countExpiryPauses(t, system) - pausesBefore
	t.Logf("%+v, with %d expiry pauses", r, pauses)

	require.Zero(t, r.StaleWrites)
	limit := afterSilence + freezes.MeasureLongest()
	require.Less(t, r.Frozen, limit)
	// An authority that has stalled must wait for a whole session again, before it lets one expire.
	budget := lease.DefaultBudget()
	paused := time.Duration(pauses) * (budget.TTL + budget.LockDelay)
	require.Less(t, r.DeadMachine, limit+paused)
	require.Equal(t, [shards.Replicas]int{67, 67, 66}, r.Shards)
}

func countExpiryPauses(t *testing.T, system *shards.Forgeyard) int {
	pauses, err := measure.Metric(t.Context(), system.Authority.Ops, "forgeyard_time_pauses_total", "")
	require.NoError(t, err)
	return int(pauses)
}

func TestGuideController_StandbysAreNoProblem(t *testing.T) {
	system := startSystem(t)
	startController(t, system)
	readGauge := func(name string) float64 {
		value, err := measure.Metric(t.Context(), system.Authority.Ops, name, `kind="custom"`)
		require.NoError(t, err)
		return value
	}
	const standbys = shards.Count * (shards.Replicas - 1)
	require.True(t, poll.Until(waitTimeout, pollInterval, func() bool { return readGauge("concurrency_requests_waiting") == standbys }))
	require.Zero(t, readGauge("concurrency_oldest_wait_seconds"))

	// A job that waits shows that the doctor has looked at waits that are older than long_wait.
	forgeyard := filepath.Join(system.Options.Bin, "forgeyard")
	job, err := cluster.Start(cluster.Command{
		Name: "job",
		Path: forgeyard,
		Args: []string{"run", "--scope", "acme/custom:shard-7", "--holder", "run:late-job", "--wait", "10m", "--", "true"},
		Env:  []string{"FORGEYARD_SOCKET=" + system.Socket(0)},
		Dir:  system.Options.Dir,
	})
	require.NoError(t, err)
	t.Cleanup(func() { job.Kill() })
	var report string
	require.True(t, poll.Until(waitTimeout, pollInterval, func() bool {
		out, _ := exec.CommandContext(t.Context(), forgeyard, "-c", system.Authority.OperatorConfig, "doctor").CombinedOutput()
		report = string(out)
		return strings.Contains(report, "run:late-job has waited")
	}), "the doctor does not report the job")
	require.Equal(t, 1, strings.Count(report, " has waited "), report)
	require.Positive(t, readGauge("concurrency_oldest_wait_seconds"))
}

// flakyPlans responds with 503 to the first write of each lease.
type flakyPlans struct {
	mu     sync.Mutex
	writes map[string]int // by path and token
	healed int            // leases with a write that has succeeded
}

func (p *flakyPlans) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodPut { // so no probe finds an outcome
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	lease := r.URL.Path + " " + r.Header.Get(guard.HeaderToken)
	p.writes[lease]++
	switch p.writes[lease] {
	case 1:
		w.WriteHeader(http.StatusServiceUnavailable)
	case 2:
		p.healed++
	}
}

func (p *flakyPlans) countHealed() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.healed
}

func TestGuideController_NextPassSettlesAnUnknownWrite(t *testing.T) {
	system := startSystem(t, map[string]any{"match": "acme/custom:*", "why": "test", "on_unclean_end": "reconcile"})
	plans := &flakyPlans{writes: map[string]int{}}
	server := httptest.NewServer(plans)
	t.Cleanup(server.Close)

	// The second process gets a shard only if the first one has not left it blocked.
	for process := 1; process <= 2; process++ {
		replica := startReplica(t, system, 0, server.URL)
		hasHealed := poll.Until(waitTimeout, pollInterval, func() bool { return plans.countHealed() >= process*shards.Count })
		require.True(t, hasHealed, replica.Tail())
		require.NoError(t, replica.Terminate(t.Context()))
		require.NoError(t, replica.Err(), replica.Tail())
	}
}

package failover_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	runningJobs      = 8 // six of them on environments
	idleEnvironments = 30
	slowCall         = 25 * time.Second

	// No job retries: the shell runs with -e, so the first failed write ends it.
	writeOnce = `curl -fsS --noproxy '*' -X PUT -d "${n:-1}" "$FORGEYARD_URL_PLANS/plans/$0"`
)

// repeatStep returns the script of a job whose name is $0. It runs step once a second until the file $1 exists,
// and then writes the number of steps to the file $1.$0. $n is the number of the current step.
func repeatStep(step string) string {
	return `export n=0; until [ -e "$1" ]; do n=$((n + 1)); ` + step + `; sleep 1; done; echo "$n" >"$1.$0"`
}

// fleet is two replicas and three sidecars with a grace, and their jobs.
type fleet struct {
	*fixture.Stack
	t        *testing.T
	db       *database
	sidecars []*cluster.Sidecar
	jobs     []*cluster.Process
	guard    *provider.Provider
	guardURL string
	stop     context.CancelFunc // of the loops of short jobs
	loops    sync.WaitGroup

	mu       sync.Mutex
	writes   []write
	failures []string // of short jobs
}

// write is one that reached the guard.
type write struct {
	provider.Entry
	at time.Time
}

// startFleet returns when all jobs write. failover is store.failover; empty: not set.
func startFleet(t *testing.T, mode replication, failover string) *fleet {
	t.Helper()
	f := startIdleFleet(t, mode, failover)
	f.startJobs()
	return f
}

// startIdleFleet starts no job. One more runner has used some scopes, and has died.
func startIdleFleet(t *testing.T, mode replication, failover string) *fleet {
	t.Helper()
	db := startDatabase(t, mode)
	f := &fleet{Stack: fixture.New(t), t: t, db: db, guard: provider.New()}
	server := httptest.NewServer(http.HandlerFunc(f.serveWrite))
	t.Cleanup(server.Close)
	f.guardURL = server.URL
	for i := range 2 {
		f.startReplica(i, failover)
	}
	for i := range 3 {
		f.sidecars = append(f.sidecars, f.startSidecar(fmt.Sprintf("runner-%d", i)))
	}
	dead := f.startSidecar("dead")
	for i := range idleEnvironments {
		require.NoError(t, f.runShortJob(dead, fmt.Sprintf("environment:idle-%d", i)))
	}
	require.NoError(t, dead.Kill())
	return f
}

// serveWrite delays the response to the job that is named slow.
func (f *fleet) serveWrite(w http.ResponseWriter, r *http.Request) {
	f.recordWrite(w, r)
	if r.URL.Path == "/plans/slow" {
		_ = clock.Wait(r.Context(), clock.System(), slowCall) // the caller sees a cut
	}
}

func (f *fleet) recordWrite(w http.ResponseWriter, r *http.Request) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.guard.ServeHTTP(w, r)
	for _, e := range f.guard.Log()[len(f.writes):] {
		f.writes = append(f.writes, write{e, time.Now()})
	}
}

// findWrites returns the writes that match, in the order of their arrival.
func (f *fleet) findWrites(match func(write) bool) []write {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(f.writes), func(w write) bool { return !match(w) })
}

func (f *fleet) startReplica(number int, failover string) {
	store := map[string]any{"kind": "postgres", "url": f.db.url(), "memory_path": filepath.Join(f.Dir, fmt.Sprintf("marker-%d.json", number))}
	if failover != "" {
		store["failover"] = failover
	}
	key := func(name string) string { return filepath.Join(f.Dir, "authority", name) }
	tls := map[string]any{"certificate": key("server.pem"), "key": key("server-key.pem"), "ca": key("ca.pem"), "node_ca_key": key("ca-key.pem")}
	serving := cluster.Serving{
		More: map[string]any{"store": store, "tls": tls},
		Policy: map[string]any{"version": 1, "rules": []any{
			map[string]any{"match": "acme/environment:*", "why": "deployments", "on_unclean_end": "reconcile"},
			map[string]any{"match": "acme/workflow-group:*", "why": "builds", "on_unclean_end": "free"},
			map[string]any{"match": "acme/device:*", "why": "boards", "on_unclean_end": "clean"},
		}},
	}
	f.StartAuthority(serving)
}

func (f *fleet) startSidecar(node string) *cluster.Sidecar {
	return f.startSidecarWith(cluster.SidecarConfig{Node: node, More: map[string]any{"session": sessionSettings()}})
}

// startSidecarWith adds the provider plans to c, and both replicas unless c names one.
func (f *fleet) startSidecarWith(c cluster.SidecarConfig) *cluster.Sidecar {
	if len(c.Addresses) == 0 {
		c.Addresses = []string{f.Replicas[0].Nodes, f.Replicas[1].Nodes}
	}
	c.Providers = append(c.Providers, f.plansProvider())
	return f.StartSidecar(c)
}

func (f *fleet) plansProvider() cluster.Provider {
	return cluster.Provider{Name: "plans", URL: f.guardURL}
}

// sessionSettings has the default times in the long form. The short form runs beside other suites,
// where a run can need more than the default 5 s to pause its command.
func sessionSettings() map[string]any {
	if isLong() {
		return installedSession()
	}
	return map[string]any{"grace": "2m", "ttl": "30s", "margin": "4s"}
}

// installedSession is what the packages and `forgeyard-sidecar init` write.
func installedSession() map[string]any { return map[string]any{"grace": "2m"} }

func (f *fleet) stopFile() string { return filepath.Join(f.Dir, "stop") }

func runArgs(s *cluster.Sidecar, scope string, command ...string) []string {
	return append([]string{"run", "--socket", s.Socket, "--scope", "acme/" + scope, "--wait", "3m", "--", "sh", "-ec"}, command...)
}

func (f *fleet) startJobs() {
	f.t.Cleanup(func() { require.NoError(f.t, os.WriteFile(f.stopFile(), nil, 0o600)) })
	for i := range runningJobs {
		name, kind := fmt.Sprintf("job-%d", i), "environment:"
		if i >= 6 {
			kind = "workflow-group:"
		}
		f.startJob(f.sidecars[i%len(f.sidecars)], kind, name)
	}
	var ctx context.Context
	ctx, f.stop = context.WithCancel(f.t.Context())
	f.t.Cleanup(f.loops.Wait)
	for i, scope := range []string{"environment:short", "environment:short", "workflow-group:short"} {
		f.loops.Go(func() {
			poll.Until(time.Hour, 500*time.Millisecond, func() bool {
				if err := f.runShortJob(f.sidecars[i], scope); err != nil {
					f.mu.Lock()
					defer f.mu.Unlock()
					f.failures = append(f.failures, err.Error())
				}
				return ctx.Err() != nil
			})
		})
	}
	require.Empty(f.t, f.awaitJobs(time.Now()))
}

func (f *fleet) startJob(on *cluster.Sidecar, kind, name string) {
	f.jobs = append(f.jobs, startProcess(f.t, cluster.Command{
		Name: name,
		Path: f.Forgeyard(),
		Dir:  f.Dir,
		Args: runArgs(on, kind+name, repeatStep(writeOnce), name, f.stopFile()),
	}))
}

func (f *fleet) runShortJob(s *cluster.Sidecar, scope string) error {
	_, err := f.runCommand(runArgs(s, scope, writeOnce, "short")...)
	return err
}

// runCommand runs `forgeyard` as the operator of the first replica.
func (f *fleet) runCommand(args ...string) ([]byte, error) {
	cmd := f.OperatorCommand(args...)
	cmd.WaitDelay = time.Second
	out, err := cmd.Output()
	if exit, ok := err.(*exec.ExitError); ok {
		err = fmt.Errorf("%w: %s", err, exit.Stderr)
	}
	return out, err
}

// awaitJobs waits until each running job has written after that time or has ended, and describes
// those that have ended.
func (f *fleet) awaitJobs(since time.Time) (lost []string) {
	for _, job := range f.jobs {
		waitUntil(f.t, job.Name+" writes or ends", func() bool {
			return hasEnded(job) || len(f.findWrites(func(w write) bool { return w.Path == "/plans/"+job.Name && w.at.After(since) })) > 0
		})
		if hasEnded(job) {
			lost = append(lost, fmt.Sprintf("%s: %v: %s", job.Name, job.Err(), job.Tail()))
		}
	}
	return lost
}

// finishJobs lets all jobs end, and requires that each has succeeded.
func (f *fleet) finishJobs() {
	f.stop()
	require.NoError(f.t, os.WriteFile(f.stopFile(), nil, 0o600))
	for _, job := range f.jobs {
		waitUntil(f.t, job.Name+" ends", func() bool { return hasEnded(job) })
		require.NoError(f.t, job.Err(), job.Tail())
	}
	f.loops.Wait()
	require.Empty(f.t, f.failures, "short jobs")
}

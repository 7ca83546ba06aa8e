package failover_test

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/lease"
)

// The same jobs run through all incidents, so most connections stay open from the first to the last.
func TestConfinedJobs_OutlastIncidents(t *testing.T) {
	t.Parallel()
	// The short times still pass the hard deadline of a hold, and the ttl of Patroni's leader key.
	replicasAway, etcdAway := 20*time.Second, 35*time.Second
	if isLong() {
		replicasAway, etcdAway = 90*time.Second, time.Minute
	}
	r := startRunner(t)

	r.db.pauseEtcd(etcdAway)
	r.requireNoHarm("etcd hangs for " + etcdAway.String())

	kill := func(primary, standby *member) { r.db.killPrimary(primary, standby) }
	r.outlast("kill -9 of the primary", r.failOver(kill))
	r.outlast("all replicas away", r.stopReplicas(syscall.SIGKILL, replicasAway))
	r.outlast("Postgres of the primary does not recover", r.failOver(r.db.crashPostgres))

	r.reloadSidecar()
	require.Empty(t, r.requireNoHarm("a reload of the sidecar"))
	r.upgradeSidecar()
	require.Empty(t, r.requireNoHarm("an upgrade of the sidecar"))
	r.finish()
}

// outlast causes an outage that is long enough to suspend every hold.
func (r *runner) outlast(incident string, disrupt disruption) {
	o := disrupt(func() {})
	away := o.until.Sub(o.from)
	require.NoError(r.t, r.runShortJob(r.sidecar, "environment:idle-0"), incident)
	r.t.Logf("%s: away for %.1f s, a new job was done %.1f s later", incident, away.Seconds(), time.Since(o.until).Seconds())
	require.Greater(r.t, away, lease.DefaultBudget().TTL, incident)
	r.requireNoHarm(incident)
}

// reloadSidecar adds a provider, and requires that a new job can write to it.
func (r *runner) reloadSidecar() {
	server := httptest.NewServer(http.HandlerFunc(r.targets.recordRequest))
	r.t.Cleanup(server.Close)
	providers := append(r.targets.listProviders(), r.plansProvider(), cluster.Provider{Name: "added", URL: server.URL})
	require.NoError(r.t, r.sidecar.Reload(map[string]any{"providers": providers}))
	waitUntil(r.t, "the sidecar has reloaded", func() bool {
		return strings.Contains(poll.ReadText(r.sidecar.Log), "the configuration is reloaded")
	})
	_, err := r.runCommand(runArgs(r.sidecar, "environment:idle-0", `curl -fsS --noproxy '*' -d 1 "$FORGEYARD_URL_ADDED/added"`)...)
	require.NoError(r.t, err)
	require.Equal(r.t, countTo(1), r.targets.readRecord("added"))
}

// upgradeSidecar sends SIGTERM while a slow call and raw connections are open. Their jobs end within the 25 s that
// the sidecar waits without systemd. The other jobs go on under the next sidecar.
func (r *runner) upgradeSidecar() {
	waitUntil(r.t, "about half of a slow call is left", func() bool {
		calls := r.findWrites(func(w write) bool { return w.Path == "/plans/slow" })
		left := slowCall - time.Since(calls[len(calls)-1].at)
		return left > 7*time.Second && left < 15*time.Second
	})
	r.askToEnd("slow")
	began := time.Now()
	require.NoError(r.t, syscall.Kill(r.sidecar.PID(), syscall.SIGTERM))

	connected := []string{"ssh-session", "ssh-upload", "ssh-steps", "psql", "keep-alive", "console"}
	require.Empty(r.t, r.awaitProgress(connected...))
	require.False(r.t, hasEnded(r.sidecar.Process), "the sidecar has not waited")
	r.askToEnd(connected...)
	waitUntil(r.t, "the sidecar stops", func() bool { return hasEnded(r.sidecar.Process) })
	require.NoError(r.t, r.sidecar.Err(), r.sidecar.Tail())
	r.t.Logf("the sidecar stopped %.1f s after SIGTERM", time.Since(began).Seconds())

	require.NoError(r.t, r.sidecar.Restart(r.t.Context()))
	r.requireSuccess(append(connected, "slow")...)
}

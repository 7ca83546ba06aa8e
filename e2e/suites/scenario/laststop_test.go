package scenario_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

const (
	writesAndWaits = putPlan + "; echo at work; until [ -e go-on ]; do sleep 0.1; done"
	staysForReport = "the sidecar stays until the authority has its releases"
	// outageBeyondTTL is above the default of session.ttl.
	outageBeyondTTL = 20 * time.Second
)

// newLonePod returns a pod with an authority of its own, which the test may stop. changes are pairs of
// old and new text for the sidecar's configuration.
func newLonePod(t *testing.T, file string, changes ...string) *pod {
	t.Helper()
	b := startDevWith(t, map[string]any{"version": 1})
	token := b.MustRun("token", "create", "--tenant", "acme")
	require.NoError(t, os.WriteFile(filepath.Join(b.Dir, "pods.token"), []byte(token), 0o600))
	p := b.newPod(t, file, "lone", writesAndWaits)
	config, err := os.ReadFile(filepath.Join(p.dir, "config/sidecar.yaml"))
	require.NoError(t, err)
	p.writeFile("config/sidecar.yaml", strings.NewReplacer(changes...).Replace(string(config)))
	return p
}

// startAtWork returns when the job has written under its lease.
func (p *pod) startAtWork() (sidecar, job *cluster.Process) {
	p.t.Helper()
	sidecar, job = p.startContainer("forgeyard-sidecar"), p.startContainer("job")
	p.waitForLog(job, "at work")
	return sidecar, job
}

// restartAuthorityAfterExpiry ends an outage when the lease is past its hard deadline, and the sidecar still runs.
func (p *pod) restartAuthorityAfterExpiry(sidecar *cluster.Process) {
	p.t.Helper()
	select {
	case <-sidecar.Gone():
		require.FailNow(p.t, "the sidecar has ended during the outage", sidecar.Tail())
	case <-timeoutContext(p.t, outageBeyondTTL).Done():
	}
	require.NoError(p.t, p.Authority.Restart(p.t.Context()))
}

func (p *pod) requireNothingBlocked() {
	p.t.Helper()
	require.NotContains(p.t, p.MustRun("concurrency", "blocked"), "acme/environment:prod")
}

func TestLastStop_APodThatEndsInAnOutageFreesItsScope(t *testing.T) {
	t.Parallel()
	p := newLonePod(t, "job-plain.yaml")
	sidecar, job := p.startAtWork()
	require.NoError(t, p.Authority.Stop())

	p.writeFile("go-on", "")
	p.restartAuthorityAfterExpiry(sidecar)

	p.requireSuccess(job)
	p.leavesNothing(sidecar)
	p.requireNothingBlocked()
}

func TestLastStop_ReleaseOnStopWaitsForTheAuthority(t *testing.T) {
	t.Parallel()
	p := newLonePod(t, "job.yaml", "enabled: true", "enabled: false", "local:", "release_on_stop: true\nlocal:")
	sidecar := p.startContainer("forgeyard-sidecar")
	p.requireSuccess(p.startContainer("job", "forgeyard", "acquire", "--scope", "acme/environment:prod", "--wait", "2m", "--for", "1h"))
	require.NoError(t, p.Authority.Stop())

	require.NoError(t, sidecar.Signal(syscall.SIGTERM))
	p.waitForLog(sidecar, staysForReport)
	p.restartAuthorityAfterExpiry(sidecar)

	p.requireSuccess(sidecar)
	require.NotContains(t, p.MustRun("concurrency", "leases"), p.name)
	const onlyInterrupted = "remote work that it has started may still be running" // so the authority has the report
	require.Contains(t, p.MustRun("concurrency", "blocked"), onlyInterrupted)
}

func TestLastStop_EndsWithTheGrace(t *testing.T) {
	t.Parallel()
	p := newLonePod(t, "job-plain.yaml", "local:", "session: {grace: 2s}\nlocal:")
	sidecar, _ := p.startAtWork()
	require.NoError(t, p.Authority.Stop())

	p.writeFile("go-on", "")

	p.requireSuccess(sidecar)
	p.waitForLog(sidecar, "has not responded within session.ttl and session.grace")
}

// With a grace of an hour, a sidecar that waited for the authority would fail the following tests.

func TestLastStop_DoesNotWaitWithNothingToReport(t *testing.T) {
	t.Parallel()
	p := newLonePod(t, "job.yaml", "local:", "session: {grace: 1h}\nlocal:")
	sidecar, job := p.startAtWork()
	p.writeFile("go-on", "")
	p.requireSuccess(job)
	require.NoError(t, p.Authority.Stop())

	require.NoError(t, sidecar.Signal(syscall.SIGTERM))

	p.requireSuccess(sidecar)
}

func TestLastStop_DoesNotWaitAfterARevocation(t *testing.T) {
	t.Parallel()
	p := newLonePod(t, "job-plain.yaml", "local:", "session: {grace: 1h}\nlocal:")
	sidecar, _ := p.startAtWork()

	p.MustRun("nodes", "revoke", p.name, "--reason", "its token has leaked")

	p.requireSuccess(sidecar)
	p.waitForLog(sidecar, "this node is revoked")
}

func TestStop_OfAMachineDoesNotWaitForTheAuthority(t *testing.T) {
	t.Parallel()
	p := newLonePod(t, "job.yaml", "local:", "session: {grace: 1h}\nlocal:", "enabled: true", "enabled: false")
	sidecar, _ := p.startAtWork()
	require.NoError(t, p.Authority.Stop())

	require.NoError(t, sidecar.Signal(syscall.SIGTERM))

	p.requireSuccess(sidecar)
}

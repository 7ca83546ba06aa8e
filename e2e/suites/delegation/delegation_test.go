package delegation_test

import (
	"net/http/httptest"
	"net/url"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/provider"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func TestADelegatedScope(t *testing.T) {
	for name, database := range map[string]func(testing.TB) string{"sqlite": func(testing.TB) string { return "" }, "postgres": pgtest.Database} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			service := httptest.NewServer(provider.New())
			t.Cleanup(service.Close)
			s := startStack(t, database(t), cluster.Provider{Name: "plans", URL: service.URL})
			t.Run("is granted without the authority, and audited after a crash", s.checkOutageAndAudit)
			t.Run("fences the writes of runs", s.checkRuns)
			t.Run("is not busy while it is idle", s.checkIdleRecall)
			t.Run("is busy while it is used", s.checkConversion)
			t.Run("is recalled by a freeze", s.checkFreeze)
			t.Run("rejects what the authority would reject", s.checkRejections)
			t.Run("is shown on the dashboard", s.checkDashboard)
			t.Run("is recalled by a force release", s.checkForceRelease)
			t.Run("is recalled by a reload", s.checkReload)
			t.Run("goes back when its sidecar stops", s.checkStop)
		})
	}
}

func (s *stack) checkOutageAndAudit(t *testing.T) {
	sc := s.delegateScope(t, "outage")
	require.NoError(t, s.Authority.Pause())
	first, second := s.a.useScope(t, sc), s.a.useScope(t, sc)
	require.Equal(t, first+1, second)
	require.NoError(t, s.a.Kill())
	require.NoError(t, s.Authority.Resume())
	require.NoError(t, s.a.Restart(t.Context()))
	s.awaitOutput(t, second.String(), "audit", sc.String(), "--action", "delegation-used")
	require.Greater(t, s.a.useScope(t, sc), second)
}

// maxUseTime is when a sidecar converts a use into a lease of its own. A run on a busy machine can take that long.
const maxUseTime = time.Second

func (s *stack) checkRuns(t *testing.T) {
	sc := s.delegateScope(t, "runs")
	start := time.Now()
	leaseID := s.runWrite(t, s.a, sc)
	mayBeConverted := time.Since(start) >= maxUseTime
	s.runWrite(t, s.b, sc) // This recalls the delegation, so its end is stored.
	s.runWrite(t, s.a, sc)

	ended := s.runCommand("leases", "--ended", "--scope", sc.String(), "-o", "json")
	if strings.Contains(ended, "to lease "+leaseID) {
		require.True(t, mayBeConverted, "a short run has become a lease of its own")
		return
	}
	s.awaitOutput(t, leaseID, "audit", sc.String(), "--action", "delegation-used", "-o", "json")
	require.Contains(t, s.runCommand("audit", sc.String(), "--action", "delegation-used"), "by run:")
}

// runWrite runs a job with one fenced write, and returns the id of its lease.
func (s *stack) runWrite(t *testing.T, n node, sc scope.Scope) string {
	t.Helper()
	const script = `curl -fsS -o /dev/null -X PUT -d v1 "$FORGEYARD_URL_PLANS/plans/runs" && printenv FORGEYARD_LEASE`
	run := exec.CommandContext(t.Context(), s.Forgeyard(),
		"--socket", n.Socket, "run", "--wait", "1m", "--scope", sc.String(), "--", "sh", "-c", script)
	run.Stderr = t.Output()
	out, err := run.Output()
	require.NoError(t, err)
	return strings.TrimSpace(string(out))
}

func (s *stack) checkIdleRecall(t *testing.T) {
	sc := s.delegateScope(t, "idle")
	last := s.a.useScope(t, sc)
	require.Greater(t, releaseHold(t, s.b.acquireScope(t, sc)), last)
}

func (s *stack) checkConversion(t *testing.T) {
	sc := s.delegateScope(t, "busy")
	h := s.a.acquireScope(t, sc)
	_, err := s.b.client.Acquire(t.Context(), sc)
	var busy *client.BusyError
	require.ErrorAs(t, err, &busy)
	used := releaseHold(t, h)
	require.Equal(t, used, busy.Holder.Epoch, "the refusal names the job, and not the delegation")
	require.Greater(t, s.b.useScope(t, sc), used)
}

func (s *stack) checkFreeze(t *testing.T) {
	sc := s.delegateScope(t, "frozen")
	require.NotContains(t, s.runCommand("freeze", sc.String(), "--until", "1h", "--reason", "incident"), "delegated")
	_, err := s.a.client.Acquire(t.Context(), sc)
	require.ErrorContains(t, err, "incident")

	silent := s.delegateScope(t, "silent")
	require.NoError(t, s.a.Pause())
	defer func() { require.NoError(t, s.a.Resume()) }()
	require.Contains(t, s.runCommand("freeze", silent.String(), "--until", "1h", "--reason", "incident"), silent.String()+" is delegated to a")
}

func (s *stack) checkRejections(t *testing.T) {
	sc := s.delegateScope(t, "rejected")
	_, err := s.a.client.Acquire(t.Context(), sc, client.Lineage("a\tb"))
	require.ErrorContains(t, err, "must be one line")

	require.NoError(t, s.a.Pause())
	defer func() { require.NoError(t, s.a.Resume()) }()
	_, err = s.b.client.Acquire(t.Context(), sc, client.Wait(waitTimeout), client.Mode(lease.ModeRejectNew))
	require.ErrorContains(t, err, string(lease.GroupBusy))
}

func (s *stack) checkDashboard(t *testing.T) {
	sc := s.delegateScope(t, "shown")
	used := s.a.useScope(t, sc)
	require.NoError(t, s.a.Pause())
	defer func() { require.NoError(t, s.a.Resume()) }()
	visitor := s.signIn(t)
	open := func(path string) *web.Page {
		page, err := visitor.Get(t.Context(), path)
		require.NoError(t, err)
		return page
	}
	for _, path := range []string{"/scope?s=", "/force-release?s=", "/leases?q="} {
		text := open(path + sc.String()).Text()
		require.Contains(t, text, "delegated to a", path)
		require.NotRegexp(t, `(delegation|of|End) \d{10}`, text, path)
	}
	require.Contains(t, open("/force-release?s="+sc.String()+"&epoch="+used.String()).Text(), "The delegation is recalled first")
	result, err := open("/freeze?until=1h&on="+sc.String()).Press(t.Context(), "Freeze ", url.Values{"until": {"1h"}, "reason": {"incident"}})
	require.NoError(t, err)
	require.Contains(t, result.Text(), sc.String()+" is delegated to a")
}

func (s *stack) checkForceRelease(t *testing.T) {
	sc := s.delegateScope(t, "forced")
	seen := s.a.useScope(t, sc)
	h := s.a.acquireScope(t, sc)
	require.Contains(t, s.runCommand("force-release", sc.String(), "--epoch", seen.String(), "--reason", "stuck"), "is not the present one")
	require.NoError(t, h.Context().Err())
	s.runCommand("force-release", sc.String(), "--epoch", (seen + 1).String(), "--reason", "stuck")
	<-h.Context().Done()

	idle := s.delegateScope(t, "forced-idle")
	s.runCommand("force-release", idle.String(), "--epoch", s.a.useScope(t, idle).String(), "--reason", "ticket 4711")
	require.Contains(t, s.runCommand("audit", idle.String()), "ticket 4711")
}

func (s *stack) checkReload(t *testing.T) {
	sc := s.delegateScope(t, "reloaded")
	require.NoError(t, s.Authority.Signal(syscall.SIGHUP))
	s.awaitOutput(t, "the configuration was reloaded", "audit", sc.String())
	s.awaitOutput(t, "is free", "explain", sc.String())
}

func (s *stack) checkStop(t *testing.T) {
	sc := s.delegateScope(t, "stopped")
	last := s.a.useScope(t, sc)
	require.NoError(t, s.a.Stop())
	s.awaitOutput(t, last.String(), "audit", sc.String(), "--action", "delegation-used")
	require.Contains(t, s.runCommand("explain", sc.String()), "is free")
}

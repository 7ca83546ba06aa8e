package scenario_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

const (
	putPlan  = `curl -fsS -X PUT -d done "$FORGEYARD_URL_PLANS/plans/prod"`
	namesPID = "echo $$$$ > /run/forgeyard/job.pid; "
	idles    = "echo at work; while sleep 0.1; do :; done"
)

// Promise: The sidecar of one job serves its last calls, then ends and leaves no lease and no node.
// Limit: If the sidecar is killed, its leases expire, and its node is listed for an hour.
func TestASidecarEndsWithItsJob(t *testing.T) {
	t.Parallel()
	b := startDevWith(t, map[string]any{"version": 1})
	token := b.MustRun("token", "create", "--tenant", "acme", "--uses", "1000000", "--valid-for", "8760h")
	require.NoError(t, os.WriteFile(filepath.Join(b.Dir, "pods.token"), []byte(token), 0o600))
	t.Run("as a native sidecar", func(t *testing.T) { nativeSidecar(b.newPod(t, "job.yaml", "native", putPlan)) })
	for name, file := range map[string]string{"unedited": "job.yaml", "unedited-plain": "job-plain.yaml"} {
		t.Run(name, func(t *testing.T) { uneditedScript(b.newPod(t, file, name, "")) })
	}
	t.Run("after several runs", func(t *testing.T) { severalRuns(b.newPod(t, "job-plain.yaml", "several", putPlan)) })
	t.Run("that was over before it started", func(t *testing.T) {
		p := b.newPod(t, "job-plain.yaml", "short", "")
		p.requireSuccess(p.startContainer("job", "sh", "-c", namesPID))
		p.requireSuccess(p.startContainer("forgeyard-sidecar"))
	})
	t.Run("that is deleted", func(t *testing.T) {
		deletedPod(b.newPod(t, "job-plain.yaml", "deleted", `trap 'until [ -e go-on ]; do sleep 0.1; done; `+putPlan+`; exit' TERM; `+idles))
	})
	t.Run("that is killed", func(t *testing.T) { killedJob(b.newPod(t, "job-plain.yaml", "killed", idles)) })
}

func nativeSidecar(p *pod) {
	sidecar := p.startContainer("forgeyard-sidecar")
	p.waitUntilReady()
	p.requireSuccess(p.startContainer("job"))
	require.Equal(p.t, "done", p.plans.Plan("/plans/prod"))
	p.requireSuccess(p.startContainer("job", "curl", "-fsS", "--unix-socket", "/run/forgeyard/sidecar.sock", "http://sidecar/v1/acquire",
		"-d", `{"scope": "acme/environment:left", "detach": "3600s", "holder": {"kind": "controller", "id": "shop"}}`))
	require.Contains(p.t, p.MustRun("concurrency", "leases"), p.name)
	require.Contains(p.t, p.MustRun("concurrency", "nodes"), p.name)
	require.NoError(p.t, sidecar.Signal(syscall.SIGTERM))
	p.leavesNothing(sidecar)
}

// The write of the script does not name the sidecar, and its server is no provider of its own.
func uneditedScript(p *pod) {
	server := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer server.Close()
	p.writeFile("deploy.sh", "curl -fsS -X PUT -d done "+server.URL+"/plans/prod && forgeyard sidecar status -o json | grep -i fenced")
	sidecar := p.startContainer("forgeyard-sidecar")
	p.waitUntilReady()
	job := p.startContainer("job")
	p.requireSuccess(job)
	require.Regexp(p.t, `(?i)"fenced_?requests":\s*"?1\b`, job.Tail())
	_ = sidecar.Signal(syscall.SIGTERM) // with job.pid_file it may have ended
	p.leavesNothing(sidecar)
}

func severalRuns(p *pod) {
	const run = "forgeyard run --scope acme/environment:prod --wait 1m -- sh deploy.sh; "
	job := p.startContainer("job", "sh", "-ec", namesPID+"forgeyard sidecar status --wait 2m; "+run+"sleep 0.5; "+run)
	sidecar := p.startContainer("forgeyard-sidecar")
	p.requireSuccess(job)
	require.Len(p.t, p.plans.Log(), 2)
	p.leavesNothing(sidecar)
}

// Both containers get SIGTERM. The job makes its last call after the sidecar has noticed its own.
func deletedPod(p *pod) {
	sidecar, job := p.startContainer("forgeyard-sidecar"), p.startContainer("job")
	p.waitForLog(job, "at work")
	require.NoError(p.t, sidecar.Signal(syscall.SIGTERM))
	require.NoError(p.t, job.Signal(syscall.SIGTERM))
	p.waitForLog(sidecar, "the sidecar was asked to stop")
	p.writeFile("go-on", "")
	p.leavesNothing(sidecar)
	require.Equal(p.t, "done", p.plans.Plan("/plans/prod"))
	p.MustRun("reopen", "acme/environment:prod", "--seen", "the cancelled job has cleaned up")
}

// The journal goes with the pod, so the authority must know of the killed command by then.
func killedJob(p *pod) {
	sidecar, job := p.startContainer("forgeyard-sidecar"), p.startContainer("job")
	p.waitForLog(job, "at work")
	require.NoError(p.t, job.Signal(syscall.SIGKILL))
	p.leavesNothing(sidecar)
	require.Contains(p.t, p.MustRun("concurrency", "evidence", "acme/environment:prod"), "deploy")
	blocked := p.MustRun("concurrency", "blocked")
	require.Contains(p.t, blocked, "acme/environment:prod")
	require.NotContains(p.t, blocked, "acme/environment:left", "nothing was under way there")
}

package scenario_test

import (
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

func TestASidecarEndsWithItsJob(t *testing.T) {
	t.Parallel()
	b := startDevWith(t, map[string]any{"version": 1})
	token := b.operate("token", "create", "--tenant", "acme", "--uses", "1000000", "--valid-for", "8760h")
	require.NoError(t, os.WriteFile(filepath.Join(b.opts.Dir, "pods.token"), []byte(token), 0o600))
	t.Run("as a native sidecar", func(t *testing.T) { nativeSidecar(b.pod(t, "job.yaml", "native", putPlan)) })
	t.Run("after several runs", func(t *testing.T) { severalRuns(b.pod(t, "job-plain.yaml", "several", putPlan)) })
	t.Run("that was over before it started", func(t *testing.T) {
		p := b.pod(t, "job-plain.yaml", "short", "")
		p.succeeds(p.start("job", "sh", "-c", namesPID))
		p.succeeds(p.start("forgeyard-sidecar"))
	})
	t.Run("that is deleted", func(t *testing.T) {
		deletedPod(b.pod(t, "job-plain.yaml", "deleted", `trap 'until [ -e go-on ]; do sleep 0.1; done; `+putPlan+`; exit' TERM; `+idles))
	})
	t.Run("that is killed", func(t *testing.T) { killedJob(b.pod(t, "job-plain.yaml", "killed", idles)) })
}

func nativeSidecar(p *pod) {
	sidecar := p.start("forgeyard-sidecar")
	p.ready()
	p.succeeds(p.start("job"))
	require.Equal(p.t, "done", p.plans.Plan("/plans/prod"))
	p.succeeds(p.start("job", "curl", "-fsS", "--unix-socket", "/run/forgeyard/sidecar.sock", "http://sidecar/v1/acquire",
		"-d", `{"scope": "acme/environment:left", "detach": "3600s"}`))
	require.Contains(p.t, p.operate("concurrency", "leases"), p.name)
	require.Contains(p.t, p.operate("concurrency", "nodes"), p.name)
	require.NoError(p.t, sidecar.Signal(syscall.SIGTERM))
	p.leavesNothing(sidecar)
}

func severalRuns(p *pod) {
	const run = "forgeyard run --scope acme/environment:prod --wait 1m -- sh deploy.sh; "
	job := p.start("job", "sh", "-ec", namesPID+"forgeyard sidecar status --wait 2m; "+run+"sleep 0.5; "+run)
	sidecar := p.start("forgeyard-sidecar")
	p.succeeds(job)
	require.Len(p.t, p.plans.Log(), 2)
	p.leavesNothing(sidecar)
}

// Both containers get SIGTERM. The job makes its last call after the sidecar has noticed its own.
func deletedPod(p *pod) {
	sidecar, job := p.start("forgeyard-sidecar"), p.start("job")
	p.says(job, "at work")
	require.NoError(p.t, sidecar.Signal(syscall.SIGTERM))
	require.NoError(p.t, job.Signal(syscall.SIGTERM))
	p.says(sidecar, "the sidecar was asked to stop")
	p.write("go-on", "")
	p.leavesNothing(sidecar)
	require.Equal(p.t, "done", p.plans.Plan("/plans/prod"))
}

// The journal goes with the pod, so the authority must know of the killed command by then.
func killedJob(p *pod) {
	sidecar, job := p.start("forgeyard-sidecar"), p.start("job")
	p.says(job, "at work")
	require.NoError(p.t, job.Signal(syscall.SIGKILL))
	p.leavesNothing(sidecar)
	require.Contains(p.t, p.operate("concurrency", "evidence", "acme/environment:prod"), "deploy")
	blocked := p.operate("concurrency", "blocked")
	require.Contains(p.t, blocked, "acme/environment:prod")
	require.NotContains(p.t, blocked, "acme/environment:left", "nothing was under way there")
}

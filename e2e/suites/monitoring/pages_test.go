package monitoring_test

import (
	"bufio"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// timedBlock lasts for longer than a block may before it pages.
const timedBlock = 170 * time.Second

func TestPrometheus_PagesForFourOfTenIncidents(t *testing.T) {
	if os.Getenv("LONG") == "" {
		t.Skip("takes minutes: set LONG=1")
	}
	t.Parallel()
	requirePrometheus(t, "prometheus")
	exectest.NeedNamespaces(t)
	s := newStack(t)
	timed := map[string]any{"match": "acme/environment:timed-*", "why": "short rollouts", "reopen_after": timedBlock.String(), "reopen_covers": "interruptions"}
	s.StartAuthority(cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{timed}}})
	prometheus := s.startPrometheus()

	s.causeTenIncidents()

	want := []string{"acme/environment:cancelled", "acme/environment:crashed", "acme/environment:on-dead-runner", "acme/environment:timed-claimed"}
	paged := map[string]bool{}
	waitUpTo(t, 10*time.Minute, "four scopes page, and the timed block has ended", func() (string, bool) {
		for _, a := range listActiveAlerts(t, prometheus) {
			if a.State == "firing" && a.Labels["severity"] == "critical" {
				require.Equal(t, "ForgeyardScopeBlocked", a.Labels["alertname"])
				paged[a.Labels["scope"]] = true
			}
		}
		return fmt.Sprint(paged), len(paged) >= len(want) && !strings.Contains(s.MustRun("blocked"), "timed-alone")
	})
	require.Equal(t, want, slices.Sorted(maps.Keys(paged)))
	require.Contains(t, s.MustRun("blocked"), "acme/device:broken")
}

func (s *stack) causeTenIncidents() {
	hook := func(device, program string) cluster.Cleaning {
		return cluster.Cleaning{Match: device, Command: []string{program}, Timeout: time.Minute}
	}
	runner := s.startSidecar("runner", hook("acme/device:heals", "/bin/true"), hook("acme/device:broken", "/bin/false"))
	s.MustRun("--socket", runner.Socket, "run", "--scope", "acme/device:broken", "--wait", "1m", "--", "true")

	s.killNodeWith("board-runner", "acme/device:heals")
	s.killNodeWith("leader", "acme/workflow-group:leader")
	s.killNodeWith("prod-runner", "acme/environment:on-dead-runner")
	paused := s.StartSidecar(cluster.SidecarConfig{Node: "paused", Session: installedSession()})
	s.MustRun("--socket", paused.Socket, "acquire", "--scope", "acme/environment:in-grace", "--wait", "1m", "--for", "1h")
	require.NoError(s.t, paused.Pause())

	s.cancelJob(runner, "acme/environment:cancelled")
	s.cancelJob(runner, "acme/environment:reopened")
	s.cancelJob(runner, "acme/environment:timed-claimed")
	s.MustRun("reconcile", "acme/environment:timed-claimed", "--for", "1m", "--reason", "a look at the provider") // the claim stops the time, and nobody finishes it
	code, out := s.RunAsJob(runner, "run", "--scope", "acme/environment:crashed", "--wait", "1m", "--", "sh", "-c", "kill -KILL $$")
	require.NotZero(s.t, code, out)

	waitUntil(s.t, "the paused node is uncertain", func() (string, bool) {
		seen := s.MustRun("explain", "acme/environment:in-grace")
		return seen, strings.Contains(seen, "The grace of its session ends in")
	})
	require.NoError(s.t, paused.Wake(s.t.Context()))
	s.MustRun("reopen", "acme/environment:reopened", "--seen", "nothing runs")
	s.cancelJob(runner, "acme/environment:timed-alone")
	require.Contains(s.t, s.MustRun("blocked"), "timed-alone")
}

func (s *stack) killNodeWith(node, scope string) {
	sidecar := s.startSidecar(node)
	s.MustRun("--socket", sidecar.Socket, "acquire", "--scope", scope, "--wait", "1m", "--for", "1h")
	require.NoError(s.t, sidecar.Kill())
}

func (s *stack) cancelJob(on *cluster.Sidecar, scope string) {
	cmd := s.JobCommand(on, "run", "--scope", scope, "--wait", "1m", "--", "sh", "-c", "echo started; exec sleep 1000")
	out, err := cmd.StdoutPipe()
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Start())
	_, err = bufio.NewReader(out).ReadString('\n')
	require.NoError(s.t, err)
	require.NoError(s.t, cmd.Process.Signal(syscall.SIGTERM))
	require.Error(s.t, cmd.Wait())
}

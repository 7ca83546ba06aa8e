package scale_test

import (
	"bufio"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// BenchmarkKilled kills a `forgeyard run` a hundred times. It reports the time until a caller on another
// node has acquired the scope.
func BenchmarkKilled(b *testing.B) {
	s := startSite(b)
	sockets := map[string]string{}
	for _, node := range []string{"holder", "waiter"} {
		sidecar := s.StartSidecar(cluster.SidecarConfig{Node: node, Session: defaultSession()})
		sockets[node] = sidecar.Socket
	}
	waiter, err := client.Dial(sockets["waiter"])
	require.NoError(b, err)
	defer waiter.Close()
	var delays []time.Duration
	for range 100 {
		delays = append(delays, takeOver(b, s.startRun(sockets["holder"]), waiter))
	}
	reportFigure(b, "killed holder: ms until a waiter on another node holds the scope, p50", 1e3*measure.Percentile(delays, 50).Seconds(), measure.Target{})
	reportFigure(b, "killed holder: the same, p99", 1e3*measure.Percentile(delays, 99).Seconds(), measure.AtMost(100))
}

// startRun blocks until the command of a run has started.
func (s *site) startRun(socket string) *exec.Cmd {
	run := s.Command("run", "--socket", socket, "--scope", target, "--wait", "1m", "--", "sh", "-c", "echo started; exec sleep 600")
	out, err := run.StdoutPipe()
	require.NoError(s.b, err)
	require.NoError(s.b, run.Start())
	require.True(s.b, bufio.NewScanner(out).Scan(), "the command has not started")
	return run
}

// takeOver queues behind a run, and kills it.
func takeOver(b *testing.B, run *exec.Cmd, waiter *client.Client) time.Duration {
	s, err := scope.Parse(target)
	require.NoError(b, err)
	killed := make(chan time.Time, 1)
	kill := sync.OnceFunc(func() {
		killed <- time.Now()
		run.Process.Kill()
	})
	h, err := waiter.Acquire(b.Context(), s, client.Wait(time.Minute), client.OnEvent(func(e client.Event) {
		if e.Place.Request != "" {
			kill()
		}
	}))
	require.NoError(b, err)
	require.Len(b, killed, 1, "the scope was granted while the run lived")
	delay := time.Since(<-killed)
	require.ErrorContains(b, run.Wait(), "killed")
	_, err = h.Release(b.Context())
	require.NoError(b, err)
	return delay
}

package python_test

import (
	"fmt"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/promise"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// shortSession is for tests that wait for the hard deadline.
var shortSession = cluster.Session{TTL: 15 * time.Second, Interval: time.Second, UncertainAfter: 9 * time.Second, KillGrace: 2 * time.Second, Margin: 2 * time.Second}

func wholeTimeout() *durationpb.Duration { return durationpb.New(waitTimeout) }

func TestAHoldAndAQueuePositionSurviveRestartsOfTheSidecar(t *testing.T) {
	t.Parallel()
	s := startStack(t, "reconcile")
	node, other := s.startSidecar(cluster.SidecarConfig{Node: "node-a"}), s.startSidecar(cluster.SidecarConfig{Node: "node-b"})
	holder := s.startHolder(node.Socket, arguments{"scope": board})
	epoch := holder.waitForLine("held")
	first := s.startHolder(node.Socket, arguments{"scope": board, "wait": 600})
	s.awaitQueued(node, 1)
	second := s.startHolder(other.Socket, arguments{"scope": board, "wait": 600})
	s.awaitQueued(other, 2)

	for _, end := range []func(*cluster.Sidecar) error{(*cluster.Sidecar).Stop, (*cluster.Sidecar).Kill} {
		require.NoError(t, end(node))
		require.Equal(t, "ok", holder.runCommand("await-uncertain"))
		require.NoError(t, node.Restart(t.Context()))
		require.Equal(t, "ok", holder.runCommand("await-confirmed"))
		require.Contains(t, s.MustRun("leases"), epoch)
		s.awaitQueued(node, 1)
	}

	require.NoError(t, node.Kill()) // the release has to wait for the next sidecar too
	require.Equal(t, "ok", holder.runCommand("await-uncertain"))
	require.NoError(t, holder.input.Close())
	require.NoError(t, node.Restart(t.Context()))
	require.Equal(t, "released", holder.finish())
	require.NotContains(t, holder.output(), "on_stop")
	require.NoError(t, second.input.Close()) // it goes first if the release arrives before the other has reconnected
	require.Equal(t, "released", first.finish())
	require.Equal(t, "released", second.finish())
}

func TestHold_KeepsItsTimeOfArrivalDuringAStop(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	shell, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer shell.Close()
	node := s.startSidecar(cluster.SidecarConfig{
		Node:      "node-a",
		Providers: []cluster.Provider{{Name: "shell", URL: "tcp://" + shell.Addr().String()}},
	})
	other := s.startSidecar(cluster.SidecarConfig{Node: "node-b"})
	awaitLog := func(text string) {
		require.True(t, poll.Until(waitTimeout, pollInterval, func() bool {
			log, err := os.ReadFile(node.Log)
			return err == nil && strings.Contains(string(log), text)
		}), text)
	}
	holder := s.startHolder(node.Socket, arguments{"scope": prod})
	holder.waitForLine("held")
	holder.sendCommand("connect")
	busy, err := shell.Accept()
	require.NoError(t, err)

	require.NoError(t, node.Signal(syscall.SIGTERM))
	awaitLog("serves until nothing is in flight")
	first := s.startHolder(node.Socket, arguments{"scope": prod, "wait": 600})
	awaitLog("a new job waits for the next process")
	second := s.startHolder(other.Socket, arguments{"scope": prod, "wait": 600})
	s.awaitQueued(other, 1)
	require.NoError(t, busy.Close())
	<-node.Gone()
	require.NoError(t, node.Restart(t.Context()))

	s.awaitQueued(node, 1)
	for _, job := range []*program{holder, first, second} {
		require.Equal(t, "released", job.finish())
	}
}

func TestASidecarThatDoesNotKnowTheHoldEndsIt(t *testing.T) {
	t.Parallel()
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	holder := s.startHolder(node.Socket, arguments{"scope": board})
	holder.waitForLine("held")
	require.NoError(t, node.Kill())
	s.startSidecar(cluster.SidecarConfig{Node: "node-b", More: map[string]any{"local": map[string]any{"socket": node.Socket}}})
	require.Regexp(t, `^LostError restarted: `, holder.runCommand("sleep"))
}

func TestAFrozenOrDeadSidecarEndsTheHoldByTheClientsClock(t *testing.T) {
	t.Parallel()
	const expired = `^LostError expired: .* deadline passed ` // the rest differs if the machine has stalled
	for name, end := range map[string]func(*cluster.Sidecar) error{"frozen": (*cluster.Sidecar).Pause, "dead": (*cluster.Sidecar).Kill} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := startStack(t, "free")
			node, other := s.startSidecar(cluster.SidecarConfig{Node: "node-a", Session: shortSession}), s.startSidecar(cluster.SidecarConfig{Node: "node-b"})
			idle, paused := s.startHolder(node.Socket, arguments{"scope": board + "-idle"}), s.startHolder(node.Socket, arguments{"scope": board})
			releasing := s.startHolder(node.Socket, arguments{"scope": board + "-releasing"})
			paused.waitForLine("held")
			require.NoError(t, paused.Pause()) // from now on renewals wait in its socket
			idle.waitForLine("held")
			releasing.waitForLine("held")
			require.NoError(t, end(node))
			require.NoError(t, releasing.input.Close())
			require.Equal(t, "ok", idle.runCommand("await-uncertain"))

			_, err := other.Local().Acquire(t.Context(), &pb.HoldRequest{Scope: board, Wait: wholeTimeout()})
			require.NoError(t, err)
			paused.sendCommand("check")
			require.NoError(t, paused.Resume())
			if result := paused.waitForLine("check"); !strings.HasPrefix(result, "LostError") {
				promise.Kept(t, fmt.Errorf("node-b holds the scope, and the check of its former holder says: %s", result))
			}
			require.Regexp(t, expired+"while this process was stopped", paused.finish())
			require.Regexp(t, expired, idle.waitForLine("on_stop"))
			require.Regexp(t, expired, idle.finish())
			require.Regexp(t, `^UnreachableError .* was not released, and expires`, releasing.finish())
			t.Log(idle.output())
		})
	}
}

package python_test

import (
	"context"
	"os"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

func TestRestart_KeepsTheHoldsOfFrozenCallersUntilTheyGiveUp(t *testing.T) {
	t.Parallel()
	const shard = "acme/workflow-group:shard"
	s := startStack(t, "free")
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a", Session: cluster.InstalledSession()})
	self, err := os.Executable()
	require.NoError(t, err)
	kept := map[string]*program{
		"Go":                  s.startProgram(node.Socket, self, goHolderArgument, board),
		"Python":              s.startHolder(node.Socket, arguments{"scope": prod}),
		"without keep-alives": s.startHolder(node.Socket, arguments{"scope": shard + "-off", "keep_alive": false}),
	}
	replaced := s.startHolder(node.Socket, arguments{"scope": shard, "grace": true})
	quitter := s.startHolder(node.Socket, arguments{"scope": prod + "-python", "holder": "controller:shop"})
	freeze := func(holder *program) {
		holder.waitForLine("held")
		require.NoError(t, holder.Pause())
		holder.sendCommand("check")
	}
	freeze(quitter)
	for _, holder := range kept {
		freeze(holder)
	}
	giveUpInGo := holdInThisProcess(t, node.Socket, prod+"-go")
	s.awaitPresentDeadline(node, 0)
	freeze(replaced)

	require.NoError(t, node.Stop())
	giveUpInGo()
	require.NoError(t, quitter.Resume())
	require.Regexp(t, `^LostError `, quitter.waitForLine("check"))
	require.NoError(t, node.Restart(t.Context()))

	// These successors also show that the time to attach again is over.
	for _, name := range []string{shard, prod + "-go", prod + "-python"} {
		s.startHolder(node.Socket, arguments{"scope": name, "wait": 600, "patient": true}).waitForLine("held")
	}
	require.NoError(t, replaced.Resume())
	require.Regexp(t, `^LostError `, replaced.waitForLine("check"))
	for name, holder := range kept {
		require.NoError(t, holder.Resume())
		require.Equal(t, "ok", holder.waitForLine("check"), name)
		require.Equal(t, "released", holder.finish(), name)
	}
}

// holdInThisProcess returns a function that fails to release the hold, and closes its client.
func holdInThisProcess(t *testing.T, socket, name string) (giveUp func()) {
	t.Helper()
	s, err := scope.Parse(name)
	require.NoError(t, err)
	sidecar, err := client.Dial(socket)
	require.NoError(t, err)
	hold, err := sidecar.Acquire(t.Context(), s, client.NoKeepAlive(), client.As(lease.HolderController, "shop"))
	require.NoError(t, err)
	return func() {
		ended, cancel := context.WithCancel(t.Context())
		cancel()
		_, err := hold.Release(ended)
		require.Error(t, err)
		require.NoError(t, sidecar.Close())
	}
}

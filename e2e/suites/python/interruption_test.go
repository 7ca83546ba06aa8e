package python_test

import (
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestHold_GetsTheStatedTimeOnlyIfItIsInterrupted(t *testing.T) {
	t.Parallel()
	const prod = "acme/environment:prod"
	s := startStackWithRule(t, map[string]any{"match": prod, "reopen_after": "2s", "reopen_covers": "interruptions"})
	node := s.startSidecar(cluster.SidecarConfig{Node: "node-a"})
	for _, c := range []struct {
		name     string
		end      func(*program)
		getsTime bool
	}{
		{"a success", func(p *program) { p.finish() }, false},
		{"an ordinary exception", func(p *program) { p.sendCommand("raise") }, false},
		{"KeyboardInterrupt", func(p *program) { require.NoError(t, p.Signal(syscall.SIGINT)) }, true},
		{"SIGKILL", func(p *program) { require.NoError(t, p.Kill()) }, true},
	} {
		holder := s.startHolder(node.Socket, arguments{"scope": prod})
		holder.waitForLine("held")
		next := s.startProgram(node.Socket, s.Forgeyard(), "run", "--wait", "5m", "--scope", prod, "/bin/true")
		s.awaitQueued(node, 1)

		c.end(holder)
		log := next.wait()
		require.NoError(t, next.Err(), "%s: %s", c.name, log)
		require.Equal(t, c.getsTime, strings.Contains(log, "was reopened without a check"), "%s: %s", c.name, log)
	}
}

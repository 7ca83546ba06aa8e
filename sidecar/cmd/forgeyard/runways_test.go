package main

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// way is how a run keeps its command together.
type way struct {
	cgroup bool
	by     []string // the program that starts the run
}

// bothWays runs a test with a cgroup, and as on a machine that has none.
func bothWays(t *testing.T, test func(*testing.T, way)) {
	t.Helper()
	t.Parallel()
	t.Run("cgroup", func(t *testing.T) {
		t.Parallel()
		test(t, needCgroup(t))
	})
	t.Run("subreaper", func(t *testing.T) {
		t.Parallel()
		test(t, way{by: exectest.HideCgroups(t)})
	})
}

func needCgroup(t *testing.T) way {
	t.Helper()
	exectest.NeedCgroups(t)
	return way{cgroup: true}
}

func needRoot(t *testing.T) {
	t.Helper()
	exectest.NeedRoot(t, "to act as another user")
}

// start is startRun in this way. The run has said so when it returns.
func (w way) start(t *testing.T, socket string, flags []string, args ...string) *program {
	t.Helper()
	p := startRunBy(t, w.by, socket, append([]string{"--verbose"}, flags...), args...)
	line := p.hear(p.errs)
	for !strings.Contains(line, " runs in ") { // it may wait first, and lists its providers
		line = p.hear(p.errs)
	}
	_, p.cgroup, _ = strings.Cut(line, " runs in /")
	require.Equal(t, w.cgroup, p.cgroup != "", line)
	if w.cgroup {
		p.cgroup = "/" + p.cgroup
		t.Cleanup(func() {
			await(t, func() bool {
				_, err := os.Stat(p.cgroup)
				return os.IsNotExist(err)
			})
		})
	}
	return p
}

// awaitFrozen waits until the command is paused, or goes on.
func (w way) awaitFrozen(p *program, pid int, frozen bool) {
	p.t.Helper()
	await(p.t, func() bool {
		if w.cgroup {
			text, err := os.ReadFile(p.cgroup + "/cgroup.events")
			require.NoError(p.t, err)
			return strings.Contains(string(text), "frozen 1") == frozen
		}
		return observe.AllThreads(pid, observe.Stat.IsPaused) == frozen // a shell in vfork never shows as stopped
	})
}

// await looks until something is so of which nobody tells.
func await(t *testing.T, so func() bool) {
	t.Helper()
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for late := time.After(patience); !so(); {
		select {
		case <-poll.C:
		case <-late:
			require.FailNow(t, "it did not come to that")
		}
	}
}

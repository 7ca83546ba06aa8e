package devices_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// startHealingNode starts a sidecar whose hook fails while the file unplugged exists. It notes each result.
func (l *lab) startHealingNode(name string) *cluster.Sidecar {
	l.t.Helper()
	const script = `cd "$0"; if test -e unplugged; then echo failed >>resets; exit 1; fi; rm -f dirty; echo "$FORGEYARD_LABEL_SERIAL" >>resets`
	return l.StartSidecar(cluster.SidecarConfig{
		Node:    name,
		Session: cluster.LongSession(),
		Cleaning: []cluster.Cleaning{{
			Match:   "acme/device:*",
			Command: []string{"/bin/sh", "-c", script, l.Dir},
			Timeout: waitTimeout,
			Every:   10 * time.Second,
		}},
	})
}

func (l *lab) unplug() {
	require.NoError(l.t, os.WriteFile(filepath.Join(l.Dir, "unplugged"), nil, 0o600))
}

func (l *lab) replug() { require.NoError(l.t, os.Remove(filepath.Join(l.Dir, "unplugged"))) }

func (l *lab) awaitLastReset(result string) {
	l.t.Helper()
	l.waitUntil("the last reset has noted "+result, func() bool {
		resets := l.readResets()
		return len(resets) > 0 && resets[len(resets)-1] == result
	})
}

func TestHealing_RetriesAFailedResetWhileJobsKeepTheirPlace(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	node := l.startHealingNode("lab")
	const work = `cd; test ! -e dirty; touch dirty; echo started`
	holder := l.startJob(node, work, "--any", "model=pixel8")
	require.Equal(t, "started", holder.nextLine())
	first := l.startJob(node, work, "--any", "model=pixel8")
	first.awaitQueued()

	l.unplug()
	holder.finish()
	l.awaitLastReset("failed")
	second := l.startJob(node, work, "--any", "model=pixel8")
	second.awaitQueued()
	l.replug()

	require.Equal(t, "started", first.nextLine())
	first.finish()
	require.Equal(t, "started", second.nextLine())
	second.finish()
}

func TestHealing_TakesOutAnIdleDeviceAndPutsItBack(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	l.unplug()
	node := l.startHealingNode("lab")
	l.awaitLastReset("failed")
	require.NotEqual(t, "free", l.deviceStates())
	job := l.startJob(node, `cd; test ! -e unplugged; echo started`, "--any", "model=pixel8")
	job.awaitQueued()

	l.replug()
	require.Equal(t, "started", job.nextLine())
	require.Contains(t, l.readResets(), "P8-1", "the hook gets the labels of a device that no job has had")
	job.finish()
}

func TestHealing_ARefusedJobIsToldOfTheResetAndThenOfTheDrain(t *testing.T) {
	t.Parallel()
	l := startLab(t, cluster.Serving{}, phoneEntry(1))
	l.unplug()
	node := l.startHealingNode("lab")
	l.waitUntil("a reset has failed", func() bool {
		out, _ := l.OperatorCommand("devices").Output()
		return strings.Contains(string(out), "its reset has failed")
	})
	byName, byLabel := []string{"run", "--scope", "acme/device:rack-1", "--", "true"}, []string{"run", "--any", "model=pixel8", "--", "true"}
	require.Contains(t, l.runForgeyard(node, 113, byName...), "it is reset first: the reset hook on node lab failed")
	require.Contains(t, l.runForgeyard(node, 113, byLabel...), "acme/device:rack-1 is reset first: the reset hook on node lab failed")

	l.MustRun("concurrency", "drain", "acme/device:rack-1", "--cause", "maintenance", "--reason", "new cable")
	for _, args := range [][]string{byName, byLabel} {
		refusal := l.runForgeyard(node, 117, args...)
		require.Contains(t, refusal, "new cable")
		require.NotContains(t, refusal, "is retried")
	}
}

func TestPool_TellsAJobOfTheResetThatItWaitsFor(t *testing.T) {
	t.Parallel()
	const pool = "acme/device:pool"
	rule := map[string]any{"match": pool, "why": "three emulators", "requirement": "capacity", "capacity": 3}
	l := startLab(t, cluster.Serving{Policy: map[string]any{"version": 1, "rules": []any{rule}}}, phoneEntry(1))
	l.runForgeyard(l.startNode(cluster.SidecarConfig{Node: "lab"}), 0, "run", "--any", "model=pixel8", "--wait", "1m", "--", "true")
	node := l.StartSidecar(cluster.SidecarConfig{Node: "no-hook", Session: cluster.LongSession()})
	holder := l.startJob(node, "echo started", "--scope", pool)
	require.Equal(t, "started", holder.nextLine())
	l.runForgeyard(node, 0, "run", "--scope", pool, "--", "true")

	require.Regexp(t, "it is reset first: .*no reset begins while run:", l.runForgeyard(node, 113, "run", "--scope", pool, "--", "true"))
	waiting := l.startJob(node, "echo started", "--scope", pool)
	require.Contains(t, waiting.awaitQueued(), "it waits for its reset")
	require.NotContains(t, l.MustRun("concurrency", "evidence", pool), "unclean")
	holder.finish()
	require.Equal(t, "started", waiting.nextLine())
	waiting.finish()
}

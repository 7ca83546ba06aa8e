package replicas_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/relay"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar"
)

// graceSession is the default session with LONG=1, and else one that expires sooner.
func graceSession() sidecar.SessionConfig {
	s := sidecar.DefaultConfig().Session
	if os.Getenv("LONG") == "" {
		s = steadySession()
		s.UncertainAfter, s.Interval = 2500*time.Millisecond, 500*time.Millisecond // a stalled machine still has time to pause
	}
	s.Grace = 2 * time.Minute
	return s
}

// withAndWithoutCgroup passes the command line that `forgeyard run` has to be started by.
func withAndWithoutCgroup(t *testing.T, test func(t *testing.T, prefix []string)) {
	t.Parallel()
	t.Run("cgroup", func(t *testing.T) {
		t.Parallel()
		exectest.NeedCgroups(t)
		test(t, nil)
	})
	t.Run("signals", func(t *testing.T) {
		t.Parallel()
		test(t, exectest.HideCgroups(t))
	})
}

// tickingJob is a run whose command appends its epoch to a file, until another file exists.
type tickingJob struct {
	*cluster.Process
	t           *testing.T
	ticks, stop string
}

func (s *site) startSidecar(node string, session sidecar.SessionConfig, addresses ...string) *cluster.Sidecar {
	s.t.Helper()
	return s.StartSidecar(cluster.SidecarConfig{Node: node, Session: cluster.Session(session), Addresses: addresses})
}

// startTickingJob returns after the first tick. The command would also note a TERM.
func (s *site) startTickingJob(name string, at *cluster.Sidecar, prefix []string) *tickingJob {
	s.t.Helper()
	j := &tickingJob{t: s.t, ticks: filepath.Join(s.Dir, name+".ticks"), stop: filepath.Join(s.Dir, name+".stop")}
	args := slices.Concat(prefix, []string{
		s.Forgeyard(), "run", "--socket", at.Socket, "--scope", "acme/environment:prod", "--wait", "2m", "--verbose", "--",
		"sh", "-c", `trap 'echo TERM >>"$0"' TERM; until [ -e "$1" ]; do echo "$FORGEYARD_EPOCH" >>"$0"; sleep 0.02; done`, j.ticks, j.stop,
	})
	var err error
	j.Process, err = cluster.Start(cluster.Command{Name: name, Path: args[0], Args: args[1:], Dir: s.Dir})
	require.NoError(s.t, err)
	s.t.Cleanup(func() { j.Kill() })
	waitUntil(s.t, 2*time.Minute, name+" has started", func() bool { return len(j.readTicks()) > 0 })
	return j
}

func (j *tickingJob) readTicks() []string {
	text, _ := os.ReadFile(j.ticks) // it does not exist before the first tick
	return strings.Fields(string(text))
}

// awaitPause returns the number of ticks of the paused command.
func (j *tickingJob) awaitPause() int {
	j.t.Helper()
	waitUntil(j.t, time.Minute, "the command is paused", func() bool { return strings.Contains(j.Tail(), "the command is killed unless") })
	return len(j.readTicks())
}

func (j *tickingJob) awaitExitCode() int {
	j.t.Helper()
	select {
	case <-j.Gone():
	case <-time.After(time.Minute):
		require.FailNow(j.t, "the run has not ended", j.Tail())
	}
	j.t.Logf("%s printed:\n%s", j.Name, j.Tail())
	if j.Err() == nil {
		return 0
	}
	var exit *exec.ExitError
	require.ErrorAs(j.t, j.Err(), &exit)
	return exit.ExitCode()
}

func TestAPausedCommandOutlastsAnOutageOfAllReplicas(t *testing.T) {
	withAndWithoutCgroup(t, func(t *testing.T, prefix []string) {
		s := newSite(t)
		job := s.startTickingJob("job", s.startSidecar("node-a", graceSession(), s.addresses()...), prefix)
		outage := graceSession().TTL + 2*lockDelay
		if os.Getenv("LONG") != "" {
			outage = 90 * time.Second
		}

		for _, a := range s.Replicas {
			require.NoError(t, a.Kill())
		}
		began := time.Now()
		paused := job.awaitPause()
		letTimePass(t, outage-time.Since(began))
		require.Len(t, job.readTicks(), paused, "the command has run without a lease")
		down := time.Since(began)
		for _, a := range s.Replicas {
			require.NoError(t, a.Restart(t.Context()))
		}
		took := waitUntil(t, time.Minute, "the command continues", func() bool { return len(job.readTicks()) > paused })

		require.NoError(t, os.WriteFile(job.stop, nil, 0o600))
		require.Zero(t, job.awaitExitCode())
		epochs := slices.Compact(job.readTicks())
		require.Len(t, epochs, 1, "one epoch, and no TERM")
		var stored string
		s.query(`SELECT string_agg(epoch || ' ' || end_reason, ',') FROM lease`, &stored)
		require.Equal(t, epochs[0]+" released", stored)
		t.Logf("all replicas were down for %s; the command continued %s after their start under epoch %s, and ended with 0",
			down.Round(time.Second), took.Round(10*time.Millisecond), epochs[0])
	})
}

// Promise: With session.grace, a paused command continues only if its job still owns every lease and idempotency key of
// the runs inside and around it. It does not continue after a restore.
// Limit: Without a cgroup, SIGCONT can resume it for a moment. A sidecar does not see what the command acquires at the
// sidecar of another site.
func TestI5_APausedCommandNeverRunsAfterItsSuccessor(t *testing.T) {
	withAndWithoutCgroup(t, func(t *testing.T, prefix []string) {
		s := newSite(t)
		link, err := relay.New(s.Replicas[0].Nodes)
		require.NoError(t, err)
		t.Cleanup(link.Close)
		first := s.startTickingJob("first", s.startSidecar("node-a", graceSession(), link.Addr), prefix)

		link.Refuse()
		paused := first.awaitPause()
		second := s.startTickingJob("second", s.startSidecar("node-b", graceSession(), s.addresses()...), prefix)
		require.NoError(t, os.WriteFile(second.stop, nil, 0o600))
		require.Zero(t, second.awaitExitCode())
		require.NotContains(t, first.Tail(), "KILL", "it still waits for the authority")
		link.Heal()

		require.Equal(t, 115, first.awaitExitCode())
		require.Len(t, first.readTicks(), paused, "the command has run after its pause")
	})
}

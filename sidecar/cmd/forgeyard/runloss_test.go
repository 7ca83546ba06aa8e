package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// stubborn is a command with a daemon; neither ends at TERM. It says both
// pids.
func stubborn() []string {
	return []string{"sh", "-c", `trap 'echo heard TERM' TERM; (setsid sh -c 'trap "" TERM HUP; echo daemon $$; while :; do sleep 1000; done' &); echo command $$; while :; do sleep 1000 & wait; done`}
}

func (p *program) pids() map[string]int {
	p.t.Helper()
	pids := map[string]int{}
	for range 2 {
		var name string
		var pid int
		line := p.hear(p.lines)
		_, err := fmt.Sscan(line, &name, &pid)
		require.NoError(p.t, err, line)
		pids[name] = pid
		exectest.KillAtEnd(p.t, pid)
	}
	return pids
}

func TestFC27_LossEndsTheCommandAndSaysToWhom(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		end    func(*sidecartest.Authority)
		code   int
		line   string
		reason string
		holder string
	}{
		"superseded": {func(a *sidecartest.Authority) { a.Preempt(parse(t, prod)) }, cli.ExitSuperseded,
			"forgeyard: acme/environment:prod with epoch 1.1 was lost: superseded (by deployment:web-42); deployment:web-42 on node node-b holds it with epoch 1.2", "superseded", "deployment:web-42"},
		"revoked": {func(a *sidecartest.Authority) { a.ForceRelease(parse(t, prod), "sre01", "the rack is on fire") }, cli.ExitLost,
			"forgeyard: acme/environment:prod with epoch 1.1 was lost: revoked (released by person:sre01: the rack is on fire)", "revoked", ""},
		"expired": {func(a *sidecartest.Authority) { a.ExpireLeases() }, cli.ExitLost,
			"forgeyard: acme/environment:prod with epoch 1.1 was lost: expired (the session went silent for longer than its ttl)", "expired", ""},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, neverBlocked())
			p := startRun(t, s.Socket, nil, stubborn()...)
			pids := p.pids()
			c.end(s.Authority)
			code, line := p.end()
			require.Equal(t, c.code, code)
			require.Equal(t, c.line, line)
			require.Equal(t, c.reason, p.status().Reason)
			require.Equal(t, c.holder, p.status().Holder)
			for _, pid := range pids {
				require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH, "%d outlived the hold", pid)
			}
		})
	}
}

// TestFC37_ASupersededCommandEndsInOrder: it hears TERM, ends as it likes, and only
// then the scope goes to whoever takes its place.
func TestFC37_ASupersededCommandEndsInOrder(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, nil, waiter("trap 'echo heard TERM; exit 7' TERM")...)
	p.hearPID()
	s.Authority.Enqueue(parse(t, prod), "8", lease.ModeCancelPrevious)
	require.Equal(t, "forgeyard: acme/environment:prod is superseded by run:8: TERM to the command", p.hear(p.errs))
	require.Equal(t, "heard TERM", p.hear(p.lines))
	code, line := p.end()
	require.Equal(t, cli.ExitSuperseded, code)
	require.Equal(t, "forgeyard: acme/environment:prod was superseded by run:8: the command got TERM, and has ended", line)
	require.Equal(t, lease.Released, released(t, s).Why)
	require.Equal(t, 7, *p.status().CommandExitCode)
	require.Equal(t, "run:8", p.status().Holder)
}

// moment is a time that no test relies on.
const moment = 100 * time.Millisecond

// termInOutage is a session whose command gets TERM when an outage begins, and KILL a stall later.
func termInOutage() sidecartest.Options {
	return sidecartest.Options{Budget: sidecartest.LostAfter(moment, sidecartest.Stall)}
}

// The run and the sidecar both kill at the hard deadline, and either can be first.
func TestFC25_SilentAuthorityMeansTermThenKillByTheDeadline(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, termInOutage())
		p := w.start(t, s.Socket, nil, stubborn()...)
		pids := p.pids()
		s.BeginOutage()
		require.Equal(t, "heard TERM", p.hear(p.lines), "kill_grace before the hard deadline")
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code)
		require.Contains(t, line, "was lost: expired (")
		for _, pid := range pids {
			require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH, "%d outlived the hold", pid)
		}
	})
}

func TestFC25_DeadSidecarMeansTermThenKillByOurOwnClock(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Brief(moment, sidecartest.Stall)})
		p := w.start(t, s.Socket, nil, stubborn()...)
		pids := p.pids()
		s.Stop()
		require.Equal(t, "heard TERM", p.hear(p.lines), "kill_grace before the hard deadline")
		code, line := p.end()
		require.Equal(t, cli.ExitLost, code)
		require.Contains(t, line, "was lost: expired (")
		for _, pid := range pids {
			require.Regexp(t, fmt.Sprintf(`KILL to .*\(%d\).*: the lease of %s has ended\n`, pid, prod), p.stderr())
			require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH, "%d outlived the hold", pid)
		}
	})
}

func TestFC25_CommandThatObeysTermInTimeEndsWithTheCodeOfALossToo(t *testing.T) {
	t.Parallel()
	for name, script := range map[string]string{"killed by it": ":", "in order": "trap 'exit 0' TERM"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, termInOutage())
			p := startRun(t, s.Socket, nil, waiter(script)...)
			p.hearPID()
			s.BeginOutage()
			code, line := p.end()
			require.Equal(t, cli.ExitLost, code, "a runner must not take half a job for a whole one")
			require.Regexp(t, "^forgeyard: acme/environment:prod with epoch 1[.]1 could not be confirmed "+unconfirmedReason+
				": the command got TERM before the hard deadline, and has ended$", line)
			require.Equal(t, "authority-unreachable", p.status().Reason)
			require.Equal(t, name == "in order", *p.status().CommandExitCode == 0)
		})
	}
}

func TestKillGraceMovesTermAwayFromTheDeadline(t *testing.T) {
	t.Parallel()
	b := sidecartest.LostAfter(time.Second, sidecartest.Stall)
	for grace, want := range map[string]time.Duration{
		"6s": 6 * time.Second, "1h": b.TTL - b.Margin - b.UncertainAfter, // never before it is uncertain
	} {
		t.Run(grace, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, sidecartest.Options{Budget: b})
			p := startRun(t, s.Socket, []string{"--kill-grace", grace}, waiter(":")...)
			p.hearPID()
			s.BeginOutage()
			said := regexp.MustCompile(`TERM to the command, KILL in (\S+)$`).FindStringSubmatch(p.hear(p.errs))
			require.NotNil(t, said, p.stderr())
			left, err := time.ParseDuration(said[1])
			require.NoError(t, err)
			require.LessOrEqual(t, left, want)
			p.end()
		})
	}
}

func TestRestartedSidecarIsFoundAgainAndTheCommandGoesOn(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	gate := filepath.Join(t.TempDir(), "gate")
	require.NoError(t, unix.Mkfifo(gate, 0o600))
	p := startRun(t, s.Socket, nil, "sh", "-c", `echo started; cat "$0"; exit 5`, gate)
	require.Equal(t, "started", p.hear(p.lines))
	s.Stop()
	s.Run()
	open, err := os.OpenFile(gate, os.O_WRONLY, 0)
	require.NoError(t, err)
	require.NoError(t, open.Close())
	code, _ := p.end()
	require.Equal(t, 5, code, p.stderr())
	require.Empty(t, p.stderr())
	require.Equal(t, lease.Released, released(t, s).Why, "in order, over the new connection")
}

func TestFC104_WhatTheCommandLeavesBehindEndsBeforeTheScopeIsGivenBack(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, slow())
		p := w.start(t, s.Socket, []string{"--kill-grace", "100ms"}, "sh", "-c",
			// The command ends when its daemon has said who it is.
			`mkfifo "$0"; setsid sh -c 'trap "" TERM HUP; echo daemon $$; echo >"$0"; while :; do sleep 1000; done' "$0" & read -r _ <"$0"`,
			filepath.Join(t.TempDir(), "started"))
		var name string
		var daemon int
		_, err := fmt.Sscan(p.hear(p.lines), &name, &daemon)
		require.NoError(t, err)
		r := released(t, s)
		require.ErrorIs(t, unix.Kill(daemon, 0), unix.ESRCH, "released while it still worked")
		require.Equal(t, lease.Released, r.Why)
		code, _ := p.end()
		require.Zero(t, code)
		require.Regexp(t, fmt.Sprintf(`(?m)^forgeyard: KILL to .*sh \(%d\).*: left behind by the command, and still running after TERM$`, daemon), p.stderr())
	})
}

func TestFC12_KilledRunEndsItsHoldAndAllThatItStarted(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, slow())
		p := w.start(t, s.Socket, nil, stubborn()...)
		pids := p.pids()
		require.NoError(t, p.cmd.Process.Kill())
		r := released(t, s)
		for name, pid := range pids {
			require.True(t, ended(pid), "%s: released while it still worked", name)
		}
		require.Equal(t, lease.CallerGone, r.Why)
		require.Equal(t, 1, r.Unknown, "nobody knows how far the command came")
		require.Error(t, p.cmd.Wait())
	})
}

func TestFC104_KilledInnerSupervisorLeavesNothing(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, slow())
		p := w.start(t, s.Socket, []string{"--kill-grace", "100ms"}, stubborn()...)
		pids := p.pids()
		inner := parentOf(t, pids["command"])
		require.Equal(t, p.cmd.Process.Pid, parentOf(t, inner))
		require.NoError(t, unix.Kill(inner, unix.SIGKILL))
		r := released(t, s)
		require.Equal(t, lease.Released, r.Why)
		for name, pid := range pids {
			require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH, "%s: released while it still worked", name)
		}
		code, _ := p.end()
		require.Equal(t, 137, code)
	})
}

// `killall -9 forgeyard` leaves nothing either: the process that ends the rest has another name.
func TestFC104_BothSupervisorsKilledLeaveNothingInACgroup(t *testing.T) {
	t.Parallel()
	killBothSupervisors(t, needCgroup(t))
}

func killBothSupervisors(t *testing.T, w way) {
	s := sidecartest.Start(t, slow())
	p := w.start(t, s.Socket, nil, stubborn()...)
	pids := p.pids()
	watcher := slices.DeleteFunc(childrenOf(t, p.cmd.Process.Pid), func(pid int) bool { return pid == parentOf(t, pids["command"]) || isKeeper(pid) })
	require.Len(t, watcher, 1)
	require.Eventually(t, func() bool { return nameOf(t, watcher[0]) == runsupervisor.WatchCommand }, patience, time.Millisecond)
	supervisors := []int{p.cmd.Process.Pid, parentOf(t, pids["command"])}
	for _, signal := range []unix.Signal{unix.SIGSTOP, unix.SIGKILL} { // so that none of the two acts upon the other's end
		for _, pid := range supervisors {
			require.NoError(t, unix.Kill(pid, signal))
		}
	}
	r := released(t, s)
	require.Equal(t, lease.CallerGone, r.Why)
	require.Equal(t, 1, r.Unknown, "nobody knows how far the command came")
	for name, pid := range pids {
		require.True(t, ended(pid), "%s: released while it still worked", name)
	}
}

func TestFC104_NextRunEndsWhatNobodyWasLeftToEnd(t *testing.T) {
	t.Parallel()
	w := needCgroup(t)
	s := sidecartest.Start(t, neverBlocked())
	p := w.start(t, s.Socket, nil, stubborn()...)
	pids := p.pids()
	all := append(childrenOf(t, p.cmd.Process.Pid), p.cmd.Process.Pid)
	require.Len(t, all, 4, "the run, its keeper, its inner supervisor, its watcher")
	for _, signal := range []unix.Signal{unix.SIGSTOP, unix.SIGKILL} {
		for _, pid := range all {
			require.NoError(t, unix.Kill(pid, signal))
		}
	}
	awaitGone(t, p.cmd.Process.Pid)
	// There is nobody to end the daemon now, but whoever runs next: also a test beside this one.
	next := w.start(t, s.Socket, []string{"--wait", "10s"}, "true")
	code, line := next.end()
	require.Zero(t, code, line)
	for _, pid := range pids {
		awaitGone(t, pid)
	}
	w.start(t, s.Socket, []string{"--wait", "10s"}, "true").end() // takes the cgroup away, if they took their time to end
}

// ended reports whether a process does nothing any more; whoever adopted it may
// not have waited for it yet.
func ended(pid int) bool {
	if unix.Kill(pid, 0) == unix.ESRCH {
		return true
	}
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	return err != nil || strings.Contains(string(text), ") Z ") || strings.Contains(string(text), ") X ")
}

// stat returns the fields of /proc/PID/stat after the name.
func stat(t *testing.T, pid int) []string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	require.NoError(t, err)
	return strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
}

// isKeeper reports whether a child of a run is the process that has built the network of the job.
func isKeeper(pid int) bool { return strings.Contains(observe.CommandLine(pid), `"HasKeeper":true`) }

func nameOf(t *testing.T, pid int) string {
	t.Helper()
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	require.NoError(t, err)
	return strings.TrimSpace(string(text))
}

func parentOf(t *testing.T, pid int) int {
	t.Helper()
	parent, err := strconv.Atoi(stat(t, pid)[1])
	require.NoError(t, err)
	return parent
}

func childrenOf(t *testing.T, pid int) []int {
	t.Helper()
	var out []int
	lists, err := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid))
	require.NoError(t, err)
	for _, list := range lists {
		text, err := os.ReadFile(list)
		require.NoError(t, err)
		for field := range strings.FieldsSeq(string(text)) {
			child, err := strconv.Atoi(field)
			require.NoError(t, err)
			out = append(out, child)
		}
	}
	return out
}

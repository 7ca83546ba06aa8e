package main

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const (
	waitsForAuthority = "waits for the authority"
	pushEffect        = `"$FY" effect --provider git --operation push -- `
)

// suspendAcquired returns a job whose acquired holds have passed their hard deadline in an outage.
func suspendAcquired(t *testing.T, grace time.Duration, scopes ...string) (*sidecartest.Sidecar, *steps) {
	t.Helper()
	o := withGrace(grace)
	o.OnUncleanEnd = lease.FreeAfter
	s := sidecartest.Start(t, o)
	j := newSteps(t, s)
	for _, scope := range scopes {
		j.acquire("--for 1h --wait 1m --lineage p --ordinal 7 --scope " + scope)
	}
	s.SkipToDeadline()
	return s, j
}

// startWaitingStep returns when the step has said that it waits.
func (j *steps) startWaitingStep(script string) *program {
	j.t.Helper()
	p := j.start(script)
	p.hearUntil(waitsForAuthority)
	return p
}

// requireEndAfterWait also checks that the program has announced its wait only once.
func (p *program) requireEndAfterWait(code int) {
	p.t.Helper()
	got, _ := p.end()
	require.Equal(p.t, code, got, p.stderr())
	require.Equal(p.t, 1, strings.Count(p.stderr(), waitsForAuthority), p.stderr())
}

func TestRelease_SucceedsIfASuspendedHoldResumes(t *testing.T) {
	t.Parallel()
	s, j := suspendAcquired(t, time.Hour, prod)
	out, _ := j.step(0, `"$FY" sidecar status || true`)
	require.Regexp(t, `suspended .* (59m\d+s|1h0m0s) \(grace\)`, strings.Join(out, "\n"))
	p := j.startWaitingStep(`"$FY" release --succeeded`)
	s.Authority.SetSilent(false)
	p.requireEndAfterWait(0)
	require.True(t, released(t, s).Succeeded)
}

func TestRelease_FailsIfASuccessorHasHadTheScope(t *testing.T) {
	t.Parallel()
	s, j := suspendAcquired(t, time.Hour, prod)
	p := j.startWaitingStep(`"$FY" release --succeeded`)
	s.Authority.ExpireLeases(parse(t, prod))
	s.Authority.Vacate(parse(t, prod))
	s.Authority.SetSilent(false)
	p.requireEndAfterWait(cli.ExitLost)
}

func TestRelease_FailsWhenTheGraceIsOver(t *testing.T) {
	t.Parallel()
	_, j := suspendAcquired(t, 5*time.Second, prod)
	j.step(cli.ExitLost, `"$FY" release`)
}

func TestRelease_RecordsNoSuccessIfOneOfSeveralSuspendedLeasesIsLost(t *testing.T) {
	t.Parallel()
	s, j := suspendAcquired(t, time.Hour, prod, billing)
	p := j.startWaitingStep(`"$FY" release --succeeded`)
	s.Authority.ForceRelease(parse(t, billing), "ann", "test") // it is released last
	s.Authority.SetSilent(false)
	p.requireEndAfterWait(cli.ExitLost)
	r := released(t, s)
	for r.Scope != parse(t, prod) {
		r = released(t, s)
	}
	require.False(t, r.Succeeded)
}

func TestSteps_WaitForASuspendedLeaseOverARestartOfTheSidecar(t *testing.T) {
	t.Parallel()
	for _, step := range []string{`"$FY" run --scope $S -- true`, pushEffect + "true", `"$FY" acquire --scope $S --for 2h`, `"$FY" release --succeeded`} {
		t.Run(strings.Fields(step)[1], func(t *testing.T) {
			t.Parallel()
			s, j := suspendAcquired(t, time.Hour, prod)
			p := j.startWaitingStep(step)
			s.Stop()
			s.Authority.SetSilent(false)
			s.Run()
			p.requireEndAfterWait(0)
		})
	}
}

func TestSteps_DoNotStartIfTheirSuspendedLeaseIsLost(t *testing.T) {
	t.Parallel()
	s, j := suspendAcquired(t, time.Hour, prod)
	waiting := map[int]*program{
		cli.ExitLost:       j.startWaitingStep(`"$FY" run --scope $S --wait 1h -- echo ran`),
		cli.ExitSuperseded: j.startWaitingStep(pushEffect + "echo ran"), // the gate names the successor
	}
	interrupted := j.startWaitingStep(`exec "$FY" run --scope $S -- echo ran`)
	require.NoError(t, interrupted.cmd.Process.Signal(unix.SIGTERM))
	interrupted.requireEndAfterWait(cli.ExitInterrupted)

	s.Authority.ExpireLeases(parse(t, prod))
	s.Authority.SetSilent(false)
	for code, p := range waiting {
		p.requireEndAfterWait(code)
		require.Empty(t, p.printed())
	}
}

func TestEffect_PausesAndContinuesWithTheRunAroundIt(t *testing.T) {
	bothWays(t, func(t *testing.T, w way) {
		s := sidecartest.Start(t, withGraceOrTerm())
		self, err := os.Executable()
		require.NoError(t, err)
		command, requireNoTerm := witness(t)
		p := w.start(t, s.Socket, nil, slices.Concat([]string{self, "effect", "--provider", "git", "--operation", "push", "--"}, command)...)
		pid := p.hearPID()
		stopProcess(t, p.cmd.Process.Pid) // or it may pause `forgeyard effect` before that has decided
		silenceUntilPaused(s, p)
		require.NoError(t, p.cmd.Process.Signal(unix.SIGCONT))
		awaitSuspension(t, s, 1)
		requireEndWithZero(t, s, p, pid)
		requireNoTerm()
		require.Equal(t, effect.Succeeded, newest(t, s).State)
	})
}

func TestEffect_WithoutARunAroundItGetsTermInAnOutage(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, withGraceOrTerm())
	j := newSteps(t, s)
	j.acquire("--scope $S --for 1h --wait 1m")
	p := j.start(pushEffect + `sh -c 'trap "echo stopped" TERM; echo began; while :; do sleep 0.1; done'`)
	require.Equal(t, "began", p.hear(p.lines))
	s.BeginOutage()
	require.Equal(t, "stopped", p.hear(p.lines))
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
	require.Contains(t, line, "`forgeyard run` around `forgeyard effect` would have paused it")
	require.Equal(t, effect.Unknown, newest(t, s).State)
}

// As in a container that a daemon starts for the command.
func TestEffect_BesideTheCommandOfItsRunGetsTermInAnOutage(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, withGraceOrTerm())
	run := startRun(t, s.Socket, nil, "sh", "-c", "echo $FORGEYARD_HOLD_KEY; while :; do sleep 0.1; done")
	export := "export FORGEYARD_HOLD_KEY=" + run.hear(run.lines) + "; "
	p := newSteps(t, s).start(export + pushEffect + `sh -c 'trap "echo stopped" TERM; echo began; while :; do sleep 0.1; done'`)
	require.Equal(t, "began", p.hear(p.lines))
	s.BeginOutage()
	require.Equal(t, "stopped", p.hear(p.lines))
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
	require.NotContains(t, line, "would have paused it", "there is a run")
}

// endCommandInOutage returns a run whose command has ended with this code after the start of an outage.
func endCommandInOutage(t *testing.T, code string, flags ...string) (*sidecartest.Sidecar, *program) {
	t.Helper()
	o := withGrace(time.Hour)
	o.Budget, o.PassFor = sidecartest.Brief(2*time.Second, moment), time.Hour
	s := sidecartest.Start(t, o)
	p := startRun(t, s.Socket, flags, waiter("trap 'exit "+code+"' USR1")...)
	pid := p.hearPID()
	s.Authority.SetSilent(true)
	require.NoError(t, unix.Kill(pid, unix.SIGUSR1))
	return s, p
}

func TestRun_SucceedsIfItsCommandEndsInAnOutage(t *testing.T) {
	t.Parallel()
	s, p := endCommandInOutage(t, "0", "--ordinal", "7")
	code, line := p.end()
	require.Zero(t, code, line)
	s.Authority.SetSilent(false)
	require.True(t, released(t, s).Succeeded)
}

func TestRun_WaitsForItsKeepInAnOutage(t *testing.T) {
	t.Parallel()
	s, p := endCommandInOutage(t, "0", "--lineage", "p", "--keep-for", "10m")
	p.hearUntil(waitsForAuthority)
	s.Authority.SetSilent(false)
	p.requireEndAfterWait(0)
	require.False(t, p.status().KeptUntil.IsZero())
}

func TestRun_KeepsItsScopeAfterAFailureInAnOutage(t *testing.T) {
	t.Parallel()
	s, p := endCommandInOutage(t, "3", "--lineage", "p", "--keep-on-failure", "10m")
	code, line := p.end()
	require.Equal(t, 3, code, line)
	s.SkipToDeadline()
	s.Authority.SetSilent(false)
	newSteps(t, s).step(0, `"$FY" release --lineage p`)
	require.Equal(t, lease.Released, released(t, s).Why)
}

// openFullPipe returns a named pipe whose next writer blocks until the test reads.
func openFullPipe(t *testing.T) *os.File {
	t.Helper()
	path := filepath.Join(t.TempDir(), "pipe")
	require.NoError(t, unix.Mkfifo(path, 0o600))
	pipe, err := os.OpenFile(path, os.O_RDWR, 0)
	require.NoError(t, err)
	t.Cleanup(func() { pipe.Close() })
	size, err := unix.FcntlInt(pipe.Fd(), unix.F_GETPIPE_SZ, 0)
	require.NoError(t, err)
	_, err = pipe.WriteString(strings.Repeat("\n", size))
	require.NoError(t, err)
	return pipe
}

func (p *program) isBlockedOnStandardError() bool {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/syscall", p.cmd.Process.Pid)) // the pattern is valid
	return slices.ContainsFunc(threads, func(file string) bool {
		call, _ := os.ReadFile(file) // the thread may have ended
		return strings.HasPrefix(string(call), fmt.Sprintf("%d 0x2 ", unix.SYS_WRITE))
	})
}

func TestRun_StartsItsCommandOnlyOnAConfirmedHold(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, withGrace(time.Hour))
	stderr := openFullPipe(t) // -v writes between the grant and the start
	p := startRunBy(t, []string{"sh", "-c", `exec "$@" 2>"$0"`, stderr.Name()}, s.Socket, []string{"-v"}, "echo", "ran")
	require.Eventually(t, p.isBlockedOnStandardError, patience, 10*time.Millisecond)
	s.SkipToDeadline()
	said := make(chan string, 1)
	go func() {
		for lines := bufio.NewScanner(stderr); lines.Scan(); {
			if strings.Contains(lines.Text(), waitsForAuthority) {
				said <- lines.Text()
				return
			}
		}
	}()
	p.hear(said)
	require.Empty(t, p.lines)
	s.Authority.SetSilent(false)
	require.Equal(t, "ran", p.hear(p.lines))
	code, _ := p.end()
	require.Zero(t, code)
}

func TestRun_InsideASuspendedHoldOfAProgramWaits(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, withGrace(time.Hour))
	h := hold(t, s, client.Grace(), client.Lineage("p"))
	s.SkipToDeadline()
	p := newSteps(t, s).start(`FORGEYARD_LINEAGE=p FORGEYARD_HOLD_KEY=` + h.Key() + ` "$FY" run --scope $S -- true`)
	p.hearUntil("has not confirmed the lease")
	s.Authority.SetSilent(false)
	code, line := p.end()
	require.Zero(t, code, line)
}

func TestOffline_WaitsForASuspendedLease(t *testing.T) {
	t.Parallel()
	s, j := suspendAcquired(t, time.Hour, "acme/device:board-1")
	p := j.start(`"$FY" offline --reason "the screen stays black"`)
	p.hearUntil("the sidecar or the authority does not respond")
	s.Authority.SetSilent(false)
	code, line := p.end()
	require.Zero(t, code, line)
}

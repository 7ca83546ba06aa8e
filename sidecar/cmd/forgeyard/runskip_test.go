package main

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

var skipQuietly = []string{"--skip-if-busy", "--busy-exit-code", "0"}

func TestABusyScopeIsSkippedWithoutAByte(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	skipped := func(want int, flags ...string) *program {
		p := startRun(t, s.Socket, flags, "echo", "ran")
		code, _ := p.end()
		require.Equal(t, want, code, p.stderr())
		require.Empty(t, p.stderr())
		require.Empty(t, p.lines)
		require.Equal(t, "skipped", p.status().Reason)
		return p
	}
	require.Equal(t, "ran", func() string { p := startRun(t, s.Socket, skipQuietly, "echo", "ran"); p.end(); return p.hear(p.lines) }())
	holder := s.Authority.Occupy(parse(t, prod))
	require.Equal(t, "deployment:web-42", skipped(cli.ExitWaitTimeout, "--skip-if-busy").status().Holder)
	skipped(75, "--skip-if-busy", "--busy-exit-code", "75")
	s.Authority.Reject(parse(t, prod), lease.Answer{Code: lease.Busy, Detail: "run:7 is served first"})
	skipped(0, skipQuietly...)
	s.Authority.Reject(parse(t, prod), lease.Answer{Code: lease.Rejected, Reason: lease.GroupBusy, Holder: holder})
	skipped(0, skipQuietly...)
}

func TestOnlyABusyScopeIsSkipped(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	fails := func(socket string, want int, text string, flags ...string) {
		code, line := startRun(t, socket, flags, "true").end()
		require.Equal(t, want, code, line)
		require.Contains(t, line, text)
	}
	holder := s.Authority.Occupy(parse(t, prod))
	for _, c := range []struct {
		answer lease.Answer
		code   int
	}{
		{lease.Answer{Code: lease.Rejected, Reason: lease.ScopeBlocked, Detail: "an unknown outcome", Holder: holder}, cli.ExitBlocked},
		{lease.Answer{Code: lease.Rejected, Reason: lease.ScopeFrozen, Detail: "the holidays"}, cli.ExitRefused},
		{lease.Answer{Code: lease.Busy, Reason: lease.QuotaExceeded, Detail: "its quota is 1", RetryAfter: time.Second}, cli.ExitWaitTimeout},
	} {
		s.Authority.Reject(parse(t, prod), c.answer)
		fails(s.Socket, c.code, c.answer.Detail, skipQuietly...)
	}
	fails(filepath.Join(t.TempDir(), "none"), cli.ExitUnreachable, "was not granted", skipQuietly...)
	fails(s.Socket, cli.ExitUsage, "cannot be combined with --wait", "--skip-if-busy", "--wait", "1m")
	fails(s.Socket, cli.ExitUsage, "needs --skip-if-busy", "--busy-exit-code", "0")
	fails(s.Socket, cli.ExitUsage, "from 0 to 255", "--skip-if-busy", "--busy-exit-code", "256")
}

func TestAKeptCronJobRunsOnceAndPrintsNothing(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for _, run := range []struct{ machine, reason string }{{"a", "ended"}, {"b", "skipped"}} {
		p := startRun(t, s.Socket, append([]string{"--lineage", "cron-" + run.machine, "--keep-for", "14m"}, skipQuietly...), "true")
		code, _ := p.end()
		require.Zero(t, code, p.stderr())
		require.Empty(t, p.stderr())
		require.Equal(t, run.reason, p.status().Reason)
	}
}

func TestSkipIfBusy_FailsWhileTheAuthorityGrantsNothing(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for _, cause := range []lease.Reason{lease.SiteWaits, lease.Handover, lease.Switchover, lease.HistoryCut, "of-a-later-release"} {
		s.Authority.Reject(parse(t, prod), lease.Answer{Code: lease.Busy, Reason: cause, Detail: "nothing is granted"})
		p := startRun(t, s.Socket, skipQuietly, "true")
		code, line := p.end()
		require.Equal(t, cli.ExitWaitTimeout, code, cause)
		require.Contains(t, line, string(cause)+": nothing is granted")
		require.NotContains(t, line, "the scope is busy", "a run of 0.3 would skip")
		require.Equal(t, string(cause), p.status().Cause)
	}
}

func TestAcquire_ReportsTheCauseOfARefusal(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Reject(parse(t, prod), lease.Answer{Code: lease.Rejected, Reason: lease.ScopeFrozen, Detail: "the holidays"})
	out, _ := newSteps(t, s).step(0, `cd `+t.TempDir()+`; export GITHUB_ENV=env GITHUB_OUTPUT=output
		"$FY" acquire --scope $S --for 1h --format github --status-file status || grep -h cause output status`)
	require.Len(t, out, 2)
	require.Equal(t, "cause=frozen", out[0])
	require.Contains(t, out[1], `"cause": "frozen"`)
}

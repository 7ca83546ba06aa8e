package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// startOnce starts `forgeyard once` for acme/release.publish of shop under a key.
func startOnce(t *testing.T, s *sidecartest.Sidecar, key string, flags []string, args ...string) *program {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	return startProgram(t, slices.Concat([]string{self, "once", "--socket", s.Socket,
		"--operation", "acme/release.publish", "--subject", "shop", "--key", key}, flags, []string{"--"}, args))
}

func published(key string) idempotency.Name {
	return idempotency.Name{Tenant: "acme", Operation: "release.publish", Subject: "shop", Key: key}
}

// printed is what is left of standard output after the end of the program.
func (p *program) printed() []string {
	var out []string
	for line := range p.lines {
		out = append(out, line)
	}
	return out
}

func TestI7_ACommandRunsOnceAndItsOutcomeIsRepeated(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	log := filepath.Join(t.TempDir(), "log")
	for _, c := range []struct {
		key, script string
		flags       []string
		code        int
		out         []string
		line        string
	}{
		{"v1", `echo working; echo 1.4 >>$FORGEYARD_RESULT; echo web-42 >>$FORGEYARD_RESULT`, nil, 0, []string{"working", "web-42"}, ""},
		{"v1", `echo working; echo 1.4 >>$FORGEYARD_RESULT; echo web-42 >>$FORGEYARD_RESULT`, nil, 0, []string{"web-42"}, "and it has succeeded; the command was not started"},
		{"v1", "exit 0", nil, cli.ExitRefused, nil, "the idempotency key was used for another request"},
		{"utf-16", `printf '\377\376o\000k\000\r\000\n\000' >$FORGEYARD_RESULT; exit 7`, nil, 7, nil, ""},
		{"utf-16", `printf '\377\376o\000k\000\r\000\n\000' >$FORGEYARD_RESULT; exit 7`, nil, 7, nil, "exit code 7; ok; the command was not started"},
		{"v2", "echo no such image >$FORGEYARD_RESULT; exit 7", nil, 7, nil, ""},
		{"v2", "echo no such image >$FORGEYARD_RESULT; exit 7", nil, 7, nil, "and it has failed: exit code 7; no such image; the command was not started"},
		{"v3", "exit 28", []string{"--unclear", "28"}, 28, nil, "the outcome of attempt"},
		{"v3", "exit 28", []string{"--unclear", "28"}, cli.ExitBlocked, nil, "(exit code 28, which does not say whether it was done)"},
		{"v4", "kill -TERM $$", []string{"--request", "v4"}, 143, nil, "is unknown"},
		{`"v5"`, "exit 0", []string{"--unclear", "0"}, cli.ExitBlocked, nil, "is unknown"},
		{"v5", "exit 0", []string{"--unclear", "0"}, cli.ExitBlocked, nil, "check the service before you retry"}, // the same key
		{"v6", "yes | tr -d '\\n' | head -c 1025 >$FORGEYARD_RESULT", nil, 0, []string{strings.Repeat("y", 1024)}, "the result is longer than 1024 characters"},
		{"v4", "exit 0", []string{"--request", "v4"}, cli.ExitBlocked, nil, "check the service before you retry"},
	} {
		p := startOnce(t, s, c.key, c.flags, "sh", "-c", `echo ran >>"$0"; `+c.script, log)
		code, line := p.end()
		require.Equal(t, c.code, code, "%s: %s", c.script, p.stderr())
		require.Contains(t, line, c.line)
		require.Equal(t, c.out, p.printed())
	}
	text, err := os.ReadFile(log)
	require.NoError(t, err)
	require.Equal(t, strings.Repeat("ran\n", 7), string(text))
}

// TestWhatWasNeverStartedLeavesTheKeyFree: a typing error needs nobody to look.
func TestWhatWasNeverStartedLeavesTheKeyFree(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	code, line := startOnce(t, s, "k", nil, "/no/such/program").end()
	require.Equal(t, cli.ExitNotStarted, code)
	require.Contains(t, line, "forgeyard: start /no/such/program")
	code, line = startOnce(t, s, "k", nil, "true").end()
	require.Zero(t, code, line)
	code, line = startOnce(t, s, "k", nil, "/no/such/program").end()
	require.Equal(t, cli.ExitRefused, code, line)

	s = sidecartest.Start(t, sidecartest.Options{Patience: 10 * time.Millisecond}) // it waits that long for a connection
	s.Authority.SetSilent(true)
	mark := filepath.Join(t.TempDir(), "ran")
	code, line = startOnce(t, s, "k2", nil, "touch", mark).end()
	require.Equal(t, cli.ExitUnreachable, code, line)
	s.Stop()
	code, line = startOnce(t, s, "k2", nil, "touch", mark).end()
	require.Equal(t, cli.ExitUnreachable, code, line)
	require.NoFileExists(t, mark)

	for want, args := range map[string][]string{
		"no command: give it after the flags":                                             {"--operation", "acme/x"},
		"--operation, --subject and --key: must be given before the command":              {"true", "--operation", "acme/x"},
		`--operation "x": must be tenant/name, such as acme/release.publish`:              {"--operation", "x", "--", "true"},
		`subject "": must be 1 to 255 characters`:                                         {"--operation", "acme/x", "--key", "k", "--", "true"},
		`argument "a\x1b[31m" for "--key" flag: must be UTF-8 without control characters`: {"--key", "a\x1b[31m", "--", "true"},
		`--wait`: {"--wait", "soon", "--", "true"},
	} {
		err := runCLI(t.Context(), append([]string{"once"}, args...), cli.Process{})
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, cli.CodeOf(err))
	}
}

// TestWhoeverComesSecondCanWait for the outcome, and go before it.
func TestWhoeverComesSecondCanWait(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	gate := filepath.Join(t.TempDir(), "gate")
	require.NoError(t, unix.Mkfifo(gate, 0o600))
	script := []string{"sh", "-c", `echo started; cat "$0"; echo web-42 >$FORGEYARD_RESULT`, gate}
	first := startOnce(t, s, "k", nil, script...)
	require.Equal(t, "started", first.hear(first.lines))
	code, line := startOnce(t, s, "k", nil, script...).end()
	require.Equal(t, cli.ExitWaitTimeout, code)
	require.Contains(t, line, "node node-a has been executing it since ")

	second, third := startOnce(t, s, "k", []string{"--wait", "1h"}, script...), startOnce(t, s, "k", []string{"--wait", "1h"}, script...)
	require.Contains(t, second.hear(second.errs), "forgeyard: waiting up to 1h: ")
	third.hear(third.errs)
	require.NoError(t, third.cmd.Process.Signal(unix.SIGINT))
	code, line = third.end()
	require.Equal(t, cli.ExitInterrupted, code)
	require.Equal(t, "forgeyard: interrupted; the command was not started", line)

	open, err := os.OpenFile(gate, os.O_WRONLY, 0)
	require.NoError(t, err)
	require.NoError(t, open.Close())
	for _, p := range []*program{first, second} {
		code, line := p.end()
		require.Zero(t, code, line)
		require.Equal(t, []string{"web-42"}, p.printed())
	}
}

// TestFC66_AKilledOnceLeavesNothingAndIsUnknown: kill -9 of `forgeyard once`.
func TestFC66_AKilledOnceLeavesNothingAndIsUnknown(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startOnce(t, s, "k", nil, stubborn()...)
	pids := p.pids()
	require.NoError(t, p.cmd.Process.Kill())
	for _, pid := range pids {
		awaitGone(t, pid)
	}
	code, line := startOnce(t, s, "k", []string{"--wait", "1m"}, stubborn()...).end()
	require.Equal(t, cli.ExitBlocked, code)
	require.Contains(t, line, "its process ended and did not say how it went")
	require.Equal(t, idempotency.Unknown, s.Authority.KeyRecord(published("k")).State)
}

// TestOnceInsideARun is how scripts keep other releases away.
func TestOnceInsideARun(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	for range 2 {
		p := startRun(t, s.Socket, nil, self, "once", "--socket", s.Socket, "--operation", "acme/release.publish", "--subject", "shop", "--key", "k",
			"--", "sh", "-c", `echo $FORGEYARD_SCOPE >$FORGEYARD_RESULT`)
		code, _ := p.end()
		require.Zero(t, code, p.stderr())
		require.Equal(t, []string{prod}, p.printed())
	}
}

// TestFC25_ALossEndsWhatRunsOnce, and nobody knows what became of it.
func TestFC25_ALossEndsWhatRunsOnce(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Brief(moment, 2*time.Second)})
	self, err := os.Executable()
	require.NoError(t, err)
	p := startRun(t, s.Socket, nil, slices.Concat([]string{self, "once", "--socket", s.Socket, "--operation", "acme/release.publish", "--subject", "shop", "--key", "k", "--"}, stubborn())...)
	pids := p.pids()
	s.Authority.ForceRelease(parse(t, prod), "sre01", "the rack is on fire")
	code, _ := p.end()
	require.Equal(t, cli.ExitLost, code, p.stderr())
	for _, pid := range pids {
		require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH, "%d outlived the hold", pid)
	}
	code, line := startOnce(t, s, "k", []string{"--wait", "1m"}, stubborn()...).end()
	require.Equal(t, cli.ExitBlocked, code, line)
}

// TestFC51_AfterACutACallerWaits, because another node may execute the request.
func TestFC51_AfterACutACallerWaits(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.TakeBackup().Restore()
	code, line := startOnce(t, s, "k", nil, "true").end()
	require.Equal(t, cli.ExitWaitTimeout, code, line)
	require.Contains(t, line, "history-cut: the authority may have lost a part of its history")
	waits := startOnce(t, s, "k", []string{"--wait", "1h"}, "true")
	require.Contains(t, waits.hear(waits.errs), "forgeyard: waiting up to 1h: history-cut: ")
	s.Authority.EndRestorePause()
	code, line = waits.end()
	require.Zero(t, code, line)
}

package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestInCITheWaitIsAGroupAndStandardOutputStaysClean(t *testing.T) {
	t.Parallel()
	for variable, want := range map[string]string{
		"GITHUB_ACTIONS=true": `^::group::forgeyard: waiting up to 10m: .*; next in the queue\n::endgroup::\n`,
		"GITLAB_CI=true":      `^\x1b\[0Ksection_start:\d+:\w+\[collapsed=true\]\r\x1b\[0Kforgeyard: waiting up to 10m: .*\n\x1b\[0Ksection_end:\d+:\w+\r\x1b\[0K\n`,
	} {
		s := sidecartest.Start(t, neverBlocked()) // so the run says nothing of a fence
		s.Authority.Occupy(parse(t, prod))
		p := startRunBy(t, []string{"env", variable}, s.Socket, []string{"--wait", "10m"}, "echo", "value")
		p.hear(p.errs)
		s.Authority.Vacate(parse(t, prod))
		code, _ := p.end()
		require.Zero(t, code, p.stderr())
		require.Equal(t, []string{"value"}, p.printed())
		require.Regexp(t, want+`forgeyard: acquired `+prod+` after \w+\n$`, p.stderr())
	}
}

func TestOnGitHubAFailureIsAnAnnotationOutsideOfTheGroup(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, prod))
	github := []string{"env", "GITHUB_ACTIONS=true"}
	p := startRunBy(t, github, s.Socket, []string{"--wait", "10m"}, "true")
	p.hear(p.errs)
	s.Authority.Reject(parse(t, prod), lease.Answer{Code: lease.Rejected, Reason: lease.Cancelled, Detail: "100% wrong\n::add-mask::a"})
	s.Authority.ExpireSession() // the sidecar sends the waiting request again
	code, line := p.end()
	require.Equal(t, cli.ExitRefused, code)
	reason, last := strings.CutPrefix(line, "forgeyard: ")
	require.True(t, last, line)
	require.Contains(t, reason, `100% wrong\n::add-mask::a`)
	require.Contains(t, p.stderr(), "\n::endgroup::\n::error title=forgeyard run::"+strings.ReplaceAll(reason, "%", "%25")+"\n")

	s = sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, prod))
	p = startRunBy(t, github, s.Socket, []string{"--skip-if-busy"}, "true")
	p.end()
	require.Empty(t, p.stderr(), "a skipped run has not failed")
}

// TestOnGitHubTheHoldKeyIsMasked is not parallel, because it gives this process the runner's name.
func TestOnGitHubTheHoldKeyIsMasked(t *testing.T) {
	name, err := os.ReadFile("/proc/self/comm")
	require.NoError(t, err)
	require.NoError(t, os.WriteFile("/proc/self/comm", []byte("Runner.Worker"), 0))
	defer os.WriteFile("/proc/self/comm", []byte(strings.TrimSpace(string(name))), 0)
	s := sidecartest.Start(t, neverBlocked()) // so the run says nothing of a fence
	p := startRunBy(t, []string{"env", "GITHUB_ACTIONS=true"}, s.Socket, nil, "printenv", "FORGEYARD_HOLD_KEY")
	p.end()
	require.Equal(t, "\n::add-mask::"+p.hear(p.lines)+"\n", p.stderr())
}

func TestTheStatusFileSaysWhyInWords(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, neverBlocked())
	for _, c := range []struct {
		flags, command []string
		reason, detail string
	}{
		{nil, []string{"sh", "-c", "kill -9 $$"}, "ended", "SIGKILL ended the command, or a program that it waited for (exit code 137)"},
		{nil, []string{filepath.Dir(s.Socket)}, "not-started", "is a directory"},
		{[]string{"--patient"}, []string{"true"}, "invalid-argument", "--patient: needs --wait"},
	} {
		p := startRun(t, s.Socket, c.flags, c.command...)
		code, _ := p.end()
		status := p.status()
		require.Equal(t, c.reason, status.Reason)
		require.Equal(t, code, *status.ExitCode)
		require.Contains(t, status.Detail, c.detail)
		require.Contains(t, p.stderr(), c.detail)
	}
}

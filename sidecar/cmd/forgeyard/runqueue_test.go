package main

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/cli/run"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/node"
)

const fleet = "acme/runner-fleet:big"

// environment reads what a run gave to its command `env`.
func (p *program) environment() map[string]string {
	got := map[string]string{}
	for line := range p.lines {
		name, value, _ := strings.Cut(line, "=")
		got[name] = value
	}
	return got
}

func TestRunTellsTheCommandOfEachScope(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, fleet)) // each scope counts its own epochs: make the two differ
	s.Authority.Vacate(parse(t, fleet))
	p := startRunBy(t, []string{"env", "FORGEYARD_2_LEASE=of-an-outer-run", "FORGEYARD_3_SCOPE=of-an-outer-run", "FORGEYARD_LINEAGE=pipeline-7"},
		s.Socket, []string{"--scope", fleet, "--units", "2"}, "env")
	code, _ := p.end()
	require.Zero(t, code, p.stderr())
	got := p.environment()
	require.Equal(t, []string{prod, "1099511627777", "token", ""}, []string{got["FORGEYARD_SCOPE"], got["FORGEYARD_EPOCH"], got["FORGEYARD_FENCE"], got["FORGEYARD_SLOTS"]})
	require.Equal(t, []string{fleet, "1099511627778", "slot", "0 1"}, []string{got["FORGEYARD_2_SCOPE"], got["FORGEYARD_2_EPOCH"], got["FORGEYARD_2_FENCE"], got["FORGEYARD_2_SLOTS"]})
	require.Regexp(t, `^http://127\.0\.0\.1:\d+/h/`+got["FORGEYARD_2_HOLD_KEY"]+"/tracker$", got["FORGEYARD_2_URL_TRACKER"])
	require.NotEqual(t, got["FORGEYARD_HOLD_KEY"], got["FORGEYARD_2_HOLD_KEY"])
	require.NotContains(t, got, "FORGEYARD_3_SCOPE")
	require.Regexp(t, `^pipeline-7/\w{10}$`, got["FORGEYARD_LINEAGE"])
	require.Equal(t, []run.HeldScope{{Scope: fleet, Lease: got["FORGEYARD_2_LEASE"], Epoch: "1099511627778"}}, p.status().More)
	require.ElementsMatch(t, []string{got["FORGEYARD_LEASE"], got["FORGEYARD_2_LEASE"]}, []string{released(t, s).Lease, released(t, s).Lease})
}

func TestFC27_TheLossOfOneScopeEndsTheCommandAndGivesTheOthersBack(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, []string{"--scope", fleet}, "sh", "-c", "echo started; exec sleep 1000")
	p.hear(p.lines)
	s.Authority.ForceRelease(parse(t, fleet), "sre01", "it hangs")
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code)
	require.Contains(t, line, "acme/runner-fleet:big with epoch 1.1 was lost: revoked")
	for r := released(t, s); r.Scope != parse(t, prod); r = released(t, s) {
	}
}

// Field case FC-33: A workflow and the workflow that it called computed the same group and waited for each other
// (https://github.com/rhysd/actionlint/issues/538, https://github.com/github/gh-aw/issues/42846).
// Here: A run inside another shares its scope on the same node. On another node it is refused at once as self-deadlock,
// and the response names both.
func TestFC33_ARunInsideAnotherOneSharesItsScope(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	p := startRun(t, s.Socket, nil, self, "run", "--socket", s.Socket, "--scope", prod, "--", "sh", "-c", "echo $FORGEYARD_EPOCH $FORGEYARD_LINEAGE")
	require.Regexp(t, `^1099511627777 run-\w{10}/\w{10}$`, p.hear(p.lines))
	code, _ := p.end()
	require.Zero(t, code, p.stderr())
	require.Equal(t, lease.Released, released(t, s).Why)
}

func TestFC38_OnlyACommandThatSucceededOutdatesOlderOnes(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for command, want := range map[string]bool{"true": true, "false": false} {
		p := startRun(t, s.Socket, []string{"--ordinal", "7"}, command)
		p.end()
		require.Equal(t, want, released(t, s).Succeeded, command)
	}
	startRun(t, s.Socket, nil, "true").end()
	require.False(t, released(t, s).Succeeded, "it had no number")
}

func TestRunHandsItsScopeOnWhenItSucceeds(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	file := filepath.Join(t.TempDir(), "next")
	p := startRun(t, s.Socket, []string{"--lineage", "release-42", "--hand-on-to", "@" + file}, waiter("trap 'exit 0' USR1")...)
	p.hearPID()
	stranger := startRun(t, s.Socket, []string{"--wait", "10m"}, "true")
	stranger.hear(stranger.errs)
	heir := startRun(t, s.Socket, []string{"--wait", "10m"}, "true")
	require.Contains(t, heir.hear(heir.errs), "number 2 in the queue, after run:true-")
	require.NoError(t, os.WriteFile(file, []byte(heir.status().Request+"\n"), 0o600))
	require.NoError(t, p.cmd.Process.Signal(syscall.SIGUSR1))
	code, _ := p.end()
	require.Zero(t, code, p.stderr())
	succeeded := lease.JobResult{Status: lease.JobSucceeded}
	require.Equal(t, node.Ending{HandOnTo: heir.status().Request, Result: succeeded}, released(t, s).Ending)
	code, _ = heir.end()
	require.Zero(t, code)
	stranger.end()
	require.Less(t, heir.status().Epoch, stranger.status().Epoch)
}

// TestWaitingIsToldInOneLineUntilSomethingChanges: the reason, or the place in the queue.
func TestWaitingIsToldInOneLineUntilSomethingChanges(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	holder := s.Authority.Occupy(parse(t, prod))
	first := startRun(t, s.Socket, []string{"--wait", "10m", "--patient"}, "true")
	require.Regexp(t, "is held by deployment:web-42 on node node-b with epoch 1.1 since 2025-01-02 15:04:05 UTC; its node is alive; .*next in the queue", first.hear(first.errs))
	second := startRun(t, s.Socket, []string{"--wait", "10m", "--patient"}, "true")
	require.Regexp(t, `; number 2 in the queue, after run:true-\d+ \(came 0s earlier\)$`, second.hear(second.errs))
	require.NoError(t, first.cmd.Process.Signal(syscall.SIGINT))
	first.end()
	require.Regexp(t, `^forgeyard: waited .* of 10m: .*; next in the queue$`, second.hear(second.errs))
	s.Authority.Block(parse(t, prod))
	require.Equal(t, "forgeyard: waiting up to 10m: acme/environment:prod is blocked: lease "+holder.Lease+
		" of deployment:web-42 expired before it was released. "+lease.AdviseAtBlock("acme/environment:prod"), second.hear(second.errs))
	s.Authority.Reopen(parse(t, prod))
	code, _ := second.end()
	require.Zero(t, code)
	require.Equal(t, 3, strings.Count(second.stderr(), "\n"), second.stderr())
}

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

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// hold takes the scope for as long as the test lives.
func hold(t *testing.T, s *sidecartest.Sidecar, opts ...client.Option) *client.Hold {
	t.Helper()
	c, err := client.Dial(s.Socket)
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	h, err := c.Acquire(t.Context(), parse(t, prod), opts...)
	require.NoError(t, err)
	return h
}

// startEffect starts `forgeyard effect --provider git --operation push flags -- args`
// under a hold.
func startEffect(t *testing.T, s *sidecartest.Sidecar, h *client.Hold, flags []string, args ...string) *program {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	return startProgram(t, slices.Concat([]string{"env", "FORGEYARD_HOLD_KEY=" + h.Key(), self, "effect", "--socket", s.Socket,
		"--provider", "git", "--operation", "push"}, flags, []string{"--"}, args))
}

// newest is the newest effect in the sidecar's journal.
func newest(t *testing.T, s *sidecartest.Sidecar) effect.Effect {
	t.Helper()
	all := s.Journal.List(journal.Filter{Limit: 1})
	require.Len(t, all, 1)
	return all[0]
}

func TestAnEffectEndsWithTheCommandsCode(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h := hold(t, s)
	for _, c := range []struct {
		script string
		flags  []string
		code   int
		state  effect.State
	}{
		{"exit 0", nil, 0, effect.Succeeded},
		{"exit 7", nil, 7, effect.Unknown}, // half of it may have been done
		{"exit 7", []string{"--failed", "3,6-8"}, 7, effect.Failed},
		{"exit 9", []string{"--failed", "3,6-8"}, 9, effect.Unknown},
		{"exit 124", nil, 124, effect.Unknown},
		{"exit 128", nil, 128, effect.Unknown},         // as git does
		{"/no/such/program", nil, 127, effect.Unknown}, // nobody knows what the shell did before
		{"kill -TERM $$", nil, 143, effect.Unknown},
		{"kill -KILL $$", nil, 137, effect.Unknown},
	} {
		p := startEffect(t, s, h, c.flags, "sh", "-c", c.script)
		code, line := p.end()
		require.Equal(t, c.code, code, "%s: %s", c.script, p.stderr())
		e := newest(t, s)
		require.Equal(t, c.state, e.State, "%s: %s", c.script, e.Reason)
		if c.state == effect.Unknown {
			require.Contains(t, line, "the outcome of effect "+e.ID+" is unknown")
			require.NotContains(t, line, "signal 0")
		}
	}
	code, line := startEffect(t, s, h, nil, "/no/such/program").end()
	require.Equal(t, cli.ExitNotStarted, code)
	require.Contains(t, line, "forgeyard: start /no/such/program")
	require.Equal(t, effect.Failed, newest(t, s).State)
}

// TestAnEffectInsideARun is how scripts use it: the intent is durable before the
// command starts, and the run waits for the outcome.
func TestAnEffectInsideARun(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	gate := filepath.Join(t.TempDir(), "gate")
	require.NoError(t, unix.Mkfifo(gate, 0o600))
	p := startRun(t, s.Socket, []string{"--scope", "acme/migration:billing"}, "sh", "-c",
		`"$0" effect --socket "$1" --provider git --operation push --key v1 --scope acme/migration:billing -- sh -c 'env | grep ^FORGEYARD_EFFECT | sort; cat "$0"' "$2"`,
		self, s.Socket, gate)
	got := map[string]string{}
	for range 4 {
		name, value, _ := strings.Cut(p.hear(p.lines), "=")
		got[name] = value
	}
	e := newest(t, s)
	require.Equal(t, effect.Started, e.State)
	require.Equal(t, map[string]string{
		"FORGEYARD_EFFECT": e.ID, "FORGEYARD_EFFECT_TOKEN": effect.Token(e.ID, effect.TokenLength),
		"FORGEYARD_EFFECT_SCOPE": "acme/migration:billing", "FORGEYARD_EFFECT_EPOCH": e.Epoch.String(),
	}, got)
	open, err := os.OpenFile(gate, os.O_WRONLY, 0)
	require.NoError(t, err)
	require.NoError(t, open.Close())
	code, _ := p.end()
	require.Zero(t, code, p.stderr())
	require.Equal(t, effect.Succeeded, newest(t, s).State)
	require.Zero(t, released(t, s).Unknown)
}

func TestI7_AnEffectThatSucceededIsNotDoneAgain(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h := hold(t, s)
	log := filepath.Join(t.TempDir(), "log")
	for _, c := range []struct {
		key, script string
		code        int
		line        string
	}{
		{"v1", "exit 3", 3, ""},
		{"v1", "exit 0", 0, ""},
		{"v1", "exit 0", 0, "has already succeeded (exit code 0); the command was not started"},
		{"v1", "exit 2", cli.ExitRefused, "key-conflict"},
		{"v2", "kill -KILL $$", 137, "is unknown"},
		{"v2", "kill -KILL $$", cli.ExitRefused, "effect-unknown"},
	} {
		p := startEffect(t, s, h, []string{"--key", c.key, "--failed", "3"}, "sh", "-c", `echo ran >>"$0"; `+c.script, log)
		code, line := p.end()
		require.Equal(t, c.code, code, p.stderr())
		require.Contains(t, line, c.line)
	}
	text, err := os.ReadFile(log)
	require.NoError(t, err)
	require.Equal(t, strings.Repeat("ran\n", 3), string(text))
}

func TestAnEffectIsRefusedWhenItsScopeIsNotOwned(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h := hold(t, s)
	mark := filepath.Join(t.TempDir(), "ran")
	s.Authority.ForceRelease(parse(t, prod), "sre01", "the rack is on fire")
	<-h.Ended()
	code, line := startEffect(t, s, h, nil, "touch", mark).end()
	require.Contains(t, []int{cli.ExitLost, cli.ExitRefused}, code, line) // it is forgotten after a moment
	require.Contains(t, line, `forgeyard: begin "push" of "git": `)
	require.Contains(t, line, "; the command was not started. See `forgeyard explain ")
	s.Stop()
	code, _ = startEffect(t, s, h, nil, "touch", mark).end()
	require.Equal(t, cli.ExitUnreachable, code)
	require.NoFileExists(t, mark)
	for want, args := range map[string][]string{
		"--provider and --operation: must be given before the command": {"effect", "--", "true"},
		"no command: give it after the flags":                          {"effect", "--provider", "git", "--operation", "push"},
		"no scope is held: run this inside `forgeyard run":             {"effect", "--provider", "git", "--operation", "push", "--", "true"},
		`"8-6" for "--failed" flag: must be exit codes from 0 to 255`:  {"effect", "--failed", "8-6", "--", "true"},
		"--failed: must be exit codes from 1 to 127. 0 means":          {"effect", "--provider", "git", "--operation", "push", "--failed", "0-3", "--", "true"},
		"that a signal ended":                            {"effect", "--provider", "git", "--operation", "push", "--failed", "137", "--", "true"},
		`--provider "a\nb": must be one line`:            {"effect", "--provider", "a\nb", "--operation", "push", "--", "true"},
		`x": must have at most 200 characters`:           {"effect", "--provider", "git", "--operation", strings.Repeat("x", 201), "--", "true"},
		`--retry-safety "maybe": must be one of [`:       {"effect", "--provider", "git", "--operation", "push", "--retry-safety", "maybe", "--", "true"},
		`argument "" for "--key" flag: has 0 characters`: {"effect", "--provider", "git", "--operation", "push", "--key", "", "--", "true"},
		`--scope "x": must be one that`:                  {"effect", "--provider", "git", "--operation", "push", "--scope", "x", "--", "true"},
	} {
		err := runCLI(t.Context(), args, cli.Process{})
		require.ErrorContains(t, err, want)
		require.Equal(t, cli.ExitUsage, cli.CodeOf(err))
	}
}

// TestFC12_AKilledEffectLeavesNothingAndIsUnknown: kill -9 of `forgeyard effect`.
func TestFC12_AKilledEffectLeavesNothingAndIsUnknown(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h := hold(t, s)
	p := startEffect(t, s, h, nil, stubborn()...)
	pids := p.pids()
	require.NoError(t, p.cmd.Process.Kill())
	for _, pid := range pids {
		awaitGone(t, pid)
	}
	require.NoError(t, s.Journal.WaitSettled(t.Context(), h.Lease()))
	require.Equal(t, effect.Unknown, newest(t, s).State)
}

func TestFC25_ALossEndsTheCommandOfAnEffect(t *testing.T) {
	t.Parallel()
	for name, lose := range map[string]func(*sidecartest.Sidecar){
		"revoked": func(s *sidecartest.Sidecar) {
			s.Authority.ForceRelease(parse(t, prod), "sre01", "the rack is on fire")
		},
		"silent authority": func(s *sidecartest.Sidecar) { s.BeginOutage() },
		"dead sidecar":     func(s *sidecartest.Sidecar) { s.Stop() },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, sidecartest.Options{Budget: sidecartest.Brief(moment, 2*time.Second)})
			h := hold(t, s)
			p := startEffect(t, s, h, nil, stubborn()...)
			pids := p.pids()
			lose(s)
			code, line := p.end()
			require.Equal(t, cli.ExitLost, code, p.stderr())
			require.Contains(t, line, "forgeyard: acme/environment:prod ")
			for _, pid := range pids {
				require.ErrorIs(t, unix.Kill(pid, 0), unix.ESRCH, "%d outlived the hold", pid)
			}
			if name != "dead sidecar" {
				require.Equal(t, effect.Unknown, newest(t, s).State)
			}
		})
	}
}

// TestARestartedSidecarTakesDownTheOutcome: its journal said unknown.
func TestARestartedSidecarTakesDownTheOutcome(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	h := hold(t, s)
	gate := filepath.Join(t.TempDir(), "gate")
	require.NoError(t, unix.Mkfifo(gate, 0o600))
	p := startEffect(t, s, h, nil, "sh", "-c", `echo started; cat "$0"`, gate)
	require.Equal(t, "started", p.hear(p.lines))
	s.Stop()
	s.Run()
	require.Equal(t, effect.Unknown, newest(t, s).State)
	open, err := os.OpenFile(gate, os.O_WRONLY, 0)
	require.NoError(t, err)
	require.NoError(t, open.Close())
	code, _ := p.end()
	require.Zero(t, code, p.stderr())
	e := newest(t, s)
	require.Equal(t, effect.Reconciled, e.State)
	require.Equal(t, effect.Succeeded, e.Observed)
}

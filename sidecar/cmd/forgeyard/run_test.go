package main

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestRunEndsWithTheCommandsCode(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, neverBlocked())
	for script, want := range map[string]int{"exit 0": 0, "exit 7": 7, "exit 112": 112, "kill -TERM $$": 143, "kill -KILL $$": 137} {
		p := startRun(t, s.Socket, nil, "sh", "-c", script)
		code, _ := p.end()
		require.Equal(t, want, code, "%s: %s", script, p.stderr())
		require.Equal(t, lease.Released, released(t, s).Why)
		require.Equal(t, "ended", p.status().Reason)
		require.Equal(t, want, *p.status().ExitCode)
		require.Equal(t, want, *p.status().CommandExitCode)
	}
}

// The codes of DESIGN 6.10 for runs whose command is never started: the last
// line says why, and so does the status file.
func TestRunCodesOfItsOwn(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		script func(*testing.T, *sidecartest.Sidecar)
		flags  []string
		args   []string
		code   int
		line   string
		reason string
	}{
		"busy for the whole wait": {busy, []string{"--wait", "300ms"}, nil, cli.ExitWaitTimeout,
			"forgeyard: acme/environment:prod is held by deployment:web-42 on node node-b with epoch 1.1 since 2025-01-02 15:04:05 UTC; its node is alive. " +
				"Wait longer (--wait), or see `forgeyard explain ID`", "wait-timeout"},
		"busy without a wait": {busy, nil, nil, cli.ExitWaitTimeout, "Wait longer (--wait)", "wait-timeout"},
		"others go first": {func(t *testing.T, s *sidecartest.Sidecar) {
			s.Authority.Reject(parse(t, prod), lease.Answer{Code: lease.Busy, Detail: "others wait for it, and go first"})
		}, nil, nil, cli.ExitWaitTimeout, "forgeyard: acme/environment:prod was not granted: the scope is busy: others wait for it, and go first. Wait longer (--wait)", "wait-timeout"},
		"blocked": {blocked(lease.ScopeBlocked), nil, nil, cli.ExitBlocked, "forgeyard: acme/environment:prod is blocked: lease X ended with 1 unknown effect. " +
			lease.AdviseAtBlock("acme/environment:prod"), "blocked"},
		"blocked while somebody reconciles it": {func(t *testing.T, s *sidecartest.Sidecar) {
			s.Authority.Reject(parse(t, prod), lease.Answer{
				Code:   lease.Rejected,
				Reason: lease.ScopeBlocked,
				Detail: "lease X ended: expired",
				Holder: &lease.Summary{Scope: parse(t, prod), Holder: lease.Holder{Kind: lease.HolderPerson, ID: "ann"}, Alive: true},
			})
		}, []string{"--wait", "1s"}, nil, cli.ExitBlocked, "forgeyard: acme/environment:prod is blocked: lease X ended: expired. " + lease.AdviseAtBlock("acme/environment:prod"), "blocked"},
		"quarantined":         {blocked(lease.ScopeQuarantined), nil, nil, cli.ExitBlocked, "forgeyard: acme/environment:prod is quarantined: ", "blocked"},
		"waited for too long": {blocked(lease.WaitOver), nil, nil, cli.ExitWaitTimeout, "Wait longer (--wait)", "wait-timeout"},
		"replaced by another": {blocked(lease.ReplacedByNewer), nil, nil, cli.ExitSuperseded, "forgeyard: acme/environment:prod was not granted: superseded: ", "superseded"},
		"full queue":          {blocked(lease.QueueFull), nil, nil, cli.ExitRefused, "forgeyard: acme/environment:prod was not granted: queue-full: ", "queue-full"},
		"refused":             {blocked(lease.NeverFits), nil, nil, cli.ExitRefused, "See `forgeyard explain ID`", "never-fits"},
		"frozen": {func(t *testing.T, s *sidecartest.Sidecar) {
			s.Authority.Reject(parse(t, prod), lease.Answer{Code: lease.Rejected, Reason: lease.ScopeFrozen, Detail: "by person:ann until noon: holidays"})
		}, nil, nil, cli.ExitRefused, "forgeyard: acme/environment:prod was not granted: frozen by person:ann until noon: holidays. See ", "refused"},
		"no such command": {nil, nil, []string{"/no/such/command"}, cli.ExitNotStarted, "/no/such/command", "not-started"},
		"no such sidecar": {func(_ *testing.T, s *sidecartest.Sidecar) { s.Stop() }, nil, nil, cli.ExitUnreachable,
			"acme/environment:prod was not granted: ", "unreachable"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := sidecartest.Start(t, slow())
			if c.script != nil {
				c.script(t, s)
			}
			mark := filepath.Join(t.TempDir(), "ran")
			if c.args == nil {
				c.args = []string{"touch", mark}
			}
			p := startRun(t, s.Socket, c.flags, c.args...)
			code, line := p.end()
			require.Equal(t, c.code, code, p.stderr())
			require.True(t, strings.HasPrefix(line, "forgeyard: "), line)
			require.Contains(t, line, strings.ReplaceAll(c.line, "explain ID", "explain "+p.status().Request))
			require.Equal(t, c.reason, p.status().Reason)
			require.Equal(t, c.code, *p.status().ExitCode)
			require.Nil(t, p.status().CommandExitCode)
			require.NoFileExists(t, mark, "the command was started")
		})
	}
}

func busy(t *testing.T, s *sidecartest.Sidecar) { s.Authority.Occupy(parse(t, prod)) }

func blocked(why lease.Reason) func(*testing.T, *sidecartest.Sidecar) {
	return func(t *testing.T, s *sidecartest.Sidecar) {
		s.Authority.Reject(parse(t, prod), lease.Answer{Code: lease.Rejected, Reason: why, Detail: "lease X ended with 1 unknown effect"})
	}
}

func TestRunRefusesMalformedArguments(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		args []string
		says string
	}{
		"no command":     {[]string{"run", "--scope", prod}, "give it after the flags"},
		"no scope":       {[]string{"run", "--", "true"}, "--scope: must be given before the command, as tenant/kind:name"},
		"scope twice":    {[]string{"run", "--scope", prod, "--scope", prod, "--", "true"}, `--scope "acme/environment:prod": is given twice; --units asks for more of it`},
		"scope":          {[]string{"run", "--scope", "prod", "--", "true"}, `--scope "prod": must read tenant/kind:name`},
		"holder":         {[]string{"run", "--scope", prod, "--holder", "web", "--", "true"}, `--holder "web": must read kind:id`},
		"holder's kind":  {[]string{"run", "--scope", prod, "--holder", "robot:r", "--", "true"}, `--holder "robot:r": the kind must be one of [run job-attempt `},
		"holder's id":    {[]string{"run", "--scope", prod, "--holder", "run:" + strings.Repeat("x", 201), "--", "true"}, `: must have at most 200 characters`},
		"holder's lines": {[]string{"run", "--scope", prod, "--holder", "run:a\nb", "--", "true"}, `--holder "a\nb": must be one line`},
		"operation":      {[]string{"run", "--scope", prod, "--operation", "a\u202eb", "--", "true"}, `--operation "a\u202eb": must be one line, without control characters`},
		"reservation":    {[]string{"run", "--scope", prod, "--reservation", "nightly", "--", "true"}, `"nightly" for "--reservation" flag: must be the id of a reservation`},
		"override":       {[]string{"run", "--scope", prod, "--override-freeze", strings.Repeat("x", 501), "--", "true"}, `x"...: must have at most 500 characters`},
		"scopes":         {append(manyScopes(65), "--", "true"), `--scope: is given 65 times, must be given at most 64 times`},
		"negative wait":  {[]string{"run", "--scope", prod, "--wait", "-1s", "--", "true"}, `"-1s" for "--wait" flag: must be a duration such as 30s or 10m, from 0 to 168h`},
		"endless wait":   {[]string{"run", "--scope", prod, "--wait", "200h", "--", "true"}, `"200h" for "--wait" flag: must be a duration such as 30s or 10m, from 0 to 168h`},
		"wait of what":   {[]string{"run", "--scope", prod, "--wait", "5", "--", "true"}, `"5" for "--wait" flag: must be a duration`},
		"negative grace": {[]string{"run", "--scope", prod, "--kill-grace", "-1s", "--", "true"}, `"-1s" for "--kill-grace" flag: must be a duration such as 30s or 10m, from 0 to 1h`},
		"units":          {[]string{"run", "--scope", prod, "--units", "0", "--", "true"}, `"0" for "--units" flag: must be a whole number above 0`},
		"units of what":  {[]string{"run", "--units", "2", "--", "true"}, "--scope: must be given"},
		"units twice":    {[]string{"run", "--units", "2", "--scope", prod, "--units", "3", "--", "true"}, `"3" for "--units" flag: is given twice for one scope`},
		"version":        {[]string{"run", "--scope", prod, "--expected-version", "new", "--", "true"}, `"new" for "--expected-version" flag: must be an epoch`},
		"mode":           {[]string{"run", "--scope", prod, "--mode", "newest", "--", "true"}, `"newest" for "--mode" flag: must be queue, cancel-previous, reject-new, allow-parallel or latest`},
		"priority":       {[]string{"run", "--scope", prod, "--priority", "64", "--", "true"}, `"64" for "--priority" flag: must be a whole number from 0 to 63`},
		"ordinal":        {[]string{"run", "--scope", prod, "--ordinal", "0", "--", "true"}, `"0" for "--ordinal" flag: must be a whole number above 0`},
		"lineage":        {[]string{"run", "--scope", prod, "--lineage", strings.Repeat("x", 201), "--", "true"}, `: must have at most 200 characters`},
		"impatient":      {[]string{"run", "--scope", prod, "--mode", "cancel-previous", "--", "true"}, "--mode cancel-previous: needs --wait"},
		"latest":         {[]string{"run", "--scope", prod, "--mode", "latest", "--", "true"}, "--mode latest: needs --wait"},
		"patient":        {[]string{"run", "--scope", prod, "--patient", "--", "true"}, "--patient: needs --wait"},
		"heir":           {[]string{"run", "--scope", prod, "--heir", "--wait", "1m", "--", "true"}, "--heir: needs the --lineage"},
		"successor":      {[]string{"run", "--scope", prod, "--hand-on-to", "run 8", "--", "true"}, `"run 8" for "--hand-on-to" flag: must be the id of a request that waits`},
		"status folder":  {[]string{"run", "--scope", prod, "--status-file", "/", "--", "true"}, `--status-file "/": is a directory`},
		"status file":    {[]string{"run", "--scope", prod, "--status-file", "/nowhere/s", "--", "true"}, `--status-file "/nowhere/s": must be a file that can be written`},
		"unknown flag":   {[]string{"run", "--scop", prod, "--", "true"}, "--scop"},
		"flag too early": {[]string{"run", "--scope", prod, "-l", "ls"}, "flags of the command itself come after its name"},
		"scope too late": {[]string{"run", "true", "--scope", prod}, "--scope: must be given before the command"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := runCLI(t.Context(), c.args, cli.Process{})
			require.ErrorContains(t, err, c.says)
			require.Equal(t, cli.ExitUsage, cli.CodeOf(err))
		})
	}
}

func manyScopes(n int) []string {
	args := []string{"run"}
	for i := range n {
		args = append(args, "--scope", fmt.Sprintf("acme/environment:%d", i))
	}
	return args
}

// TestRunTakesAnyFileName for a command, although the holder has its name.
func TestRunTakesAnyFileName(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	command := filepath.Join(t.TempDir(), strings.Repeat("\u00e4", 127))
	require.NoError(t, os.Symlink("/bin/sh", command))
	p := startRun(t, s.Socket, nil, command, "-c", "exit 7")
	code, line := p.end()
	require.Equal(t, 7, code, line)
}

func TestRunGivesTheCommandItsEnvironment(t *testing.T) {
	t.Parallel()
	o := slow()
	o.Providers = []sidecar.ProviderConfig{{Name: "adb", URL: "tcp://127.0.0.1:5555"}}
	s := sidecartest.Start(t, o)
	p := startRun(t, s.Socket, []string{"--holder", "deployment:web-43"}, "sh", "-c", "env | grep ^FORGEYARD_ | sort")
	code, _ := p.end()
	require.Zero(t, code)
	got := map[string]string{}
	for line := range p.lines {
		name, value, _ := strings.Cut(line, "=")
		got[name] = value
	}
	require.Equal(t, prod, got["FORGEYARD_SCOPE"])
	require.Equal(t, sidecartest.FirstEpoch.String(), got["FORGEYARD_EPOCH"])
	require.Equal(t, released(t, s).Lease, got["FORGEYARD_LEASE"])
	require.Regexp(t, regexp.MustCompile(`^[0-9a-f]{32}$`), got["FORGEYARD_HOLD_KEY"])
	require.Regexp(t, `^http://127\.0\.0\.1:\d+/h/`+got["FORGEYARD_HOLD_KEY"]+"/tracker$", got["FORGEYARD_URL_TRACKER"])
	require.Regexp(t, regexp.MustCompile(`^127(\.\d+){3}:\d+$`), got["FORGEYARD_ADDR_ADB"])
	left, err := strconv.Atoi(got["FORGEYARD_DEADLINE_IN_MS"])
	require.NoError(t, err)
	require.InDelta(t, (10*time.Minute - time.Second).Milliseconds(), left, 10_000)
	require.Equal(t, got["FORGEYARD_LEASE"], p.status().Lease)
}

func TestHelpHasTheExitCodes(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	require.NoError(t, runCLI(t.Context(), []string{"run", "--help"}, cli.Process{Out: &out, Err: os.Stderr}))
	for name, code := range declaredCodes(t) {
		require.Regexp(t, `(?m)^  `+code+` +\S`, out.String(), name)
	}
}

// declaredCodes reads the constants that the program exits with.
func declaredCodes(t *testing.T) map[string]string {
	t.Helper()
	text, err := os.ReadFile("../../internal/cli/exitcodes.go")
	require.NoError(t, err)
	codes := map[string]string{}
	for _, m := range regexp.MustCompile(`(?m)^\t(Exit\w+) += (\d+)\b`).FindAllStringSubmatch(string(text), -1) {
		codes[m[1]] = m[2]
	}
	require.Contains(t, codes, "ExitInterrupted")
	delete(codes, "ExitNeedsApproval") // of force-release
	return codes
}

package main

import (
	"bytes"
	"errors"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/buildinfo"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

var update = flag.Bool("update", false, "write the golden files anew")

// forgeyard runs the program to its end. It finds no dev authority of the user who runs the tests.
func forgeyard(t *testing.T, args ...string) (code int, out, errOut string) {
	t.Helper()
	exectest.SkipIfShort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.Command(self, args...)
	cmd.Env = append(os.Environ(), asProgram+"=1", "TZ=UTC", "XDG_STATE_HOME="+t.TempDir(), "FORGEYARD_CONFIG=")
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	err = cmd.Run()
	var exit *exec.ExitError
	if err != nil && !errors.As(err, &exit) {
		require.NoError(t, err)
	}
	return cmd.ProcessState.ExitCode(), stdout.String(), stderr.String()
}

func golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *update {
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	require.Equal(t, string(want), got)
}

func TestRenderedAnswers(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	const epoch = "18446744073709551615"
	for name, args := range map[string][]string{
		"status.txt":        {"concurrency", "status"},
		"leases.txt":        {"concurrency", "leases", "--ended"},
		"leases.json":       {"concurrency", "leases", "-o", "json"},
		"leases.yaml":       {"concurrency", "leases", "-o", "yaml"},
		"nodes.txt":         {"concurrency", "nodes"},
		"nodes-revoke.txt":  {"concurrency", "nodes", "revoke", "node-b", "--reason", "stolen"},
		"nodes-restore.txt": {"concurrency", "nodes", "restore", "node-a", "--reason", "found"},
		"nodes-remove.txt":  {"concurrency", "nodes", "remove", "node-a", "--reason", "scrapped"},
		"tokens.txt":        {"token", "list"},
		"token-revoke.txt":  {"token", "revoke", "00112233445566ff"},
		"audit.txt":         {"concurrency", "audit"},
		"effects.txt":       {"concurrency", "effects"},
		"explain.txt":       {"concurrency", "explain", prod},
		"explain.json":      {"concurrency", "explain", prod, "-o", "json"},
		"preview.txt":       {"concurrency", "preview", prod, "--operation", "rollback"},
		"token.txt":         {"token", "create", "--tenant", "acme,globex", "--uses", "2", "--valid-for", "10m"},
		"force-release.txt": {"concurrency", "force-release", prod, "--epoch", epoch, "--reason", "web-42 hangs"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, out, errOut := forgeyard(t, append(args, "--config", config)...)
			require.Zero(t, code, errOut)
			require.Empty(t, errOut)
			golden(t, name, out)
		})
	}
}

func TestRefusalsSayWhatToDoInOneLine(t *testing.T) {
	t.Parallel()
	const startsOne = ". Start one with `forgeyard dev`"
	config := serveAuthority(t)
	dir := filepath.Dir(config)
	stranger := t.TempDir()
	require.NoError(t, os.Link(filepath.Join(dir, "ca.pem"), filepath.Join(stranger, "ca.pem")))
	text, err := os.ReadFile(config)
	require.NoError(t, err)
	address := strings.Fields(string(text))[1]
	unknown := filepath.Join(t.TempDir(), "operator.yaml")
	require.NoError(t, os.WriteFile(unknown, append(text, []byte("tokenfile: x\n")...), 0o600))
	for name, c := range map[string]struct {
		args []string
		code int
		says []string
	}{
		"wrong epoch": {[]string{"concurrency", "force-release", prod, "--epoch", "7", "--reason", "r", "--config", config}, cli.ExitRefused,
			[]string{"not released: wrong-epoch: epoch 7: the holder has 18446744073709551615; held by deployment:web-42 on node-b with epoch 18446744073709551615 since 2026-01-02 15:04:05 UTC (alive: its node keeps renewing the lease)"}},
		"no epoch":         {[]string{"concurrency", "force-release", prod, "--reason", "r", "--config", config}, cli.ExitUsage, []string{"--epoch is required: ", "forgeyard explain"}},
		"no reason":        {[]string{"concurrency", "nodes", "revoke", "node-a", "--config", config}, cli.ExitUsage, []string{"--reason is required: "}},
		"malformed scope":  {[]string{"concurrency", "explain", "prod", "--config", config}, cli.ExitUsage, []string{`scope "prod"`}},
		"unknown token":    {[]string{"concurrency", "status", "--config", operatorFile(t, stranger, address, "wrong-token")}, cli.ExitRefused, []string{"refuses: the bearer token is not known"}},
		"token for ever":   {[]string{"token", "create", "--tenant", "acme", "--valid-for", "0s", "--config", config}, cli.ExitUsage, []string{"--valid-for 0s"}},
		"no configuration": {[]string{"concurrency", "status", "--config", ""}, 1, []string{"--config", "FORGEYARD_CONFIG"}},
		"unknown key":      {[]string{"concurrency", "status", "--config", unknown}, 1, []string{"tokenfile"}},
		"no authority":     {[]string{"concurrency", "status", "--config", operatorFile(t, dirWith(t, dir, "ca.pem"), "127.0.0.1:1", token)}, cli.ExitUnreachable, []string{"authority at 127.0.0.1:1 cannot be reached", ". Check that it serves, and the address in "}},
		"no sidecar":       {[]string{"sidecar", "status", "--socket", "/nowhere/s"}, cli.ExitUnreachable, []string{"no sidecar responds (--socket or FORGEYARD_SOCKET names it): dial unix /nowhere/s: ", startsOne}},
		"run, no sidecar": {[]string{"run", "--socket", "/nowhere/s", "--scope", prod, "--", "true"}, cli.ExitUnreachable,
			[]string{"no sidecar responds (--socket or FORGEYARD_SOCKET names it): dial unix /nowhere/s: ", startsOne}},
		"output format":   {[]string{"sidecar", "status", "-o", "xml"}, cli.ExitUsage, []string{`output "xml"`, "table, json or yaml"}},
		"unknown flag":    {[]string{"sidecar", "status", "--socked", "x"}, cli.ExitUsage, []string{"--socked"}},
		"unknown command": {[]string{"concurrency", "waitres"}, cli.ExitUsage, []string{`unknown command "waitres"`, "did you mean waiters?"}},
		"extra argument":  {[]string{"status", "acme"}, cli.ExitUsage, []string{"`forgeyard status` takes no argument", `but got "acme"`, "status --help"}},
		"no subcommand":   {[]string{"nodes", "acme"}, cli.ExitUsage, []string{`takes no argument, and has no subcommand "acme"`}},
		"none of ours":    {[]string{"lock"}, cli.ExitUsage, []string{`unknown command "lock"`, "did you mean run"}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, out, errOut := forgeyard(t, c.args...)
			require.Equal(t, c.code, code, errOut)
			require.Empty(t, out)
			require.True(t, strings.HasPrefix(errOut, "forgeyard: "), errOut)
			require.Equal(t, 1, strings.Count(errOut, "\n"), errOut)
			for _, word := range c.says {
				require.Contains(t, errOut, word)
			}
			require.NotContains(t, errOut, "wrong-token", "a token is never shown")
		})
	}
}

// dirWith is a fresh directory with a file of another one.
func dirWith(t *testing.T, from, name string) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, os.Link(filepath.Join(from, name), filepath.Join(dir, name)))
	return dir
}

func TestSidecarStatusShowsHolds(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, []string{"--holder", "deployment:web-42"}, "sh", "-c", "echo started; exec sleep 1000")
	p.hear(p.lines)
	code, out, errOut := forgeyard(t, "sidecar", "status", "--socket", s.Socket)
	require.Zero(t, code, errOut)
	require.Regexp(t, `(?m)^node +node-a$`, out)
	require.Regexp(t, `(?m)^authority +127\.0\.0\.1:8 +connected$`, out)
	require.Regexp(t, `(?m)^acme/environment:prod +deployment:web-42 +1099511627777 +owned +- +(4m5[6-9](\.\d)?s|5m0s)`, out)
}

func TestSidecarStatusShowsWhoWaits(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, prod))
	p := startRun(t, s.Socket, []string{"--holder", "deployment:web-43", "--scope", fleet, "--wait", "10m"}, "true")
	p.hear(p.errs)
	code, out, errOut := forgeyard(t, "sidecar", "status", "--socket", s.Socket)
	require.Zero(t, code, errOut)
	require.Contains(t, out, "\nno holds\n\nwaiting (1):\n")
	require.Regexp(t, `(?m)^1 +acme/environment:prod \+ acme/runner-fleet:big +deployment:web-43 +deployment:web-42 on node-b +`+p.status().Request+`$`, out)
}

func TestHelpOfRunShowsExamplesAndFlagsByGroup(t *testing.T) {
	t.Parallel()
	var out strings.Builder
	require.NoError(t, runCLI(t.Context(), []string{"run", "--help"}, cli.Process{Out: &out}))
	golden(t, "run-help.txt", out.String())
}

func TestCompletion(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	for text, args := range map[string][]string{
		"waiters\tList the waiting requests": {"concurrency", ""},
		"cancel-previous\n":                  {"run", "--mode", ""},
		"yaml\n":                             {"concurrency", "leases", "-o", ""},
		prod + "\n":                          {"concurrency", "explain", "--config", config, ""},
		"node-a\nnode-b\n:4":                 {"concurrency", "nodes", "revoke", "--config", config, ""},
		"node-b\n:4":                         {"concurrency", "leases", "--config", config, "--node", "node-b"},
		":4\n":                               {"concurrency", "explain", "--config", "/nowhere", ""}, // and no names of files
	} {
		code, out, errOut := forgeyard(t, append([]string{"__complete"}, args...)...)
		require.Zero(t, code, errOut)
		require.Contains(t, out, text)
	}
	_, out, _ := forgeyard(t, "__complete", "run", "--config", config, "--scope", "")
	require.True(t, strings.HasPrefix(out, prod+"\n"), out)
}

func TestTheVersionIsShown(t *testing.T) {
	t.Parallel()
	code, out, errOut := forgeyard(t, "--version")
	require.Zero(t, code, errOut)
	require.Equal(t, "forgeyard version "+buildinfo.Software("forgeyard")+"\n", out)
}

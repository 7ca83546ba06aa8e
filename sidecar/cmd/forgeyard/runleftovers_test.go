package main

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// leaveRemoteWork leaves a process behind that has an open connection, as `ssh ... &` does.
const leaveRemoteWork = startRemoteWork + `sleep 1000 & `

// leaveDaemon does the same with a process in a session of its own, as `ssh -fNL` does.
const leaveDaemon = startRemoteWork + `read -r _ < <(setsid sh -c 'echo; exec sleep 1000' &); `

func TestLeftovers_CountAsCancelledOnlyAfterAFailure(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	once := []string{self, "once", "--operation", "acme/release.publish", "--subject", "shop", "--key", "v1", "--"}
	push := []string{self, "effect", "--provider", "git", "--operation", "push", "--failed", "3", "--"}
	for name, c := range map[string]struct {
		flags, wrapper []string
		script         string
		code, unknown  int
	}{
		"failed":                     {script: leaveRemoteWork + `exit 3`, code: 3, unknown: 1},
		"failed, confined":           {flags: []string{"--confine"}, script: leaveRemoteWork + `exit 3`, code: 3, unknown: 1},
		"succeeded":                  {script: leaveDaemon + `exit 0`},
		"failed with a daemon":       {script: leaveDaemon + `exit 3`, code: 3, unknown: 1},
		"unfinished":                 {script: leaveRemoteWork + `exit 0`, code: 1, unknown: 1},
		"unfinished, confined":       {flags: []string{"--confine"}, script: leaveRemoteWork + `exit 0`, code: 1, unknown: 1},
		"unfinished in a nested run": {wrapper: []string{self, "run", "--scope", prod, "--"}, script: leaveRemoteWork + `exit 0`, code: 1, unknown: 1},
		"unfinished in once":         {wrapper: once, script: leaveRemoteWork + `exit 0`, code: cli.ExitBlocked, unknown: 1},
		"unfinished in effect":       {wrapper: push, script: leaveRemoteWork + `exit 0`, code: cli.ExitBlocked, unknown: 2},
		"failed, no connection":      {script: `sleep 1000 & ` + startRemoteWork + `exit 3`, code: 3},
		"failed in a nested run":     {wrapper: []string{self, "run", "--scope", prod, "--"}, script: leaveRemoteWork + `exit 3`, code: 3, unknown: 1},
		"failed in once":             {wrapper: once, script: leaveRemoteWork + `exit 3`, code: 3, unknown: 1},
		"succeeded in once":          {wrapper: once, script: leaveDaemon + `exit 0`},
		"failed in effect":           {wrapper: push, script: leaveRemoteWork + `exit 3`, code: 3, unknown: 2}, // the effect and the connection
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if slices.Contains(c.flags, "--confine") {
				exectest.NeedNamespaces(t)
			}
			s, accept := withConsole(t)
			p := startRun(t, s.Socket, c.flags, append(slices.Clone(c.wrapper), "bash", "-c", c.script)...)
			serveLikeSSH(t, accept())
			code, _ := p.end()
			require.Equal(t, c.code, code, p.stderr())
			require.Contains(t, p.stderr(), "the command left processes behind")
			require.NotContains(t, p.stderr(), "it is down")
			require.Equal(t, c.unknown, released(t, s).Unknown, p.stderr())
		})
	}
}

func TestLeftovers_WithUnfinishedWorkRecordNoSuccess(t *testing.T) {
	t.Parallel()
	s, accept := withConsole(t)
	p := startRun(t, s.Socket, []string{"--ordinal", "42", "--lineage", "p1", "--keep-for", "1h"}, "bash", "-c", leaveRemoteWork)
	serveLikeSSH(t, accept())
	code, line := p.end()
	require.Equal(t, 1, code, line)
	require.Regexp(t, `sleep \(\d+\) had an open connection through the sidecar.*Let the script .wait.`, line)
	require.Equal(t, "unfinished-work", p.status().Reason)
	require.Equal(t, new(0), p.status().CommandExitCode)
	release := released(t, s)
	require.Equal(t, node.Ending{Result: lease.JobResult{Status: lease.JobFailed, ExitCode: 1}}, release.Ending)
	require.Zero(t, release.KeepFor)
}

func TestLeftovers_FailTheRunIfTheyConnectAfterABusyStart(t *testing.T) {
	t.Parallel()
	s, accept := withConsole(t)
	const outlastsGrace = `perl -e '1 while time - $^T < 3'; ` // 2 to 3 s, whatever share of the CPU it gets
	p := startRun(t, s.Socket, nil, "bash", "-c", `(`+outlastsGrace+startRemoteWork+`sleep 1000) &`)
	serveLikeSSH(t, accept())
	code, line := p.end()
	require.Equal(t, 1, code, line)
}

func TestLeftovers_FailTheRunIfTheyUseAUnixProvider(t *testing.T) {
	t.Parallel()
	const client = `perl -MIO::Socket::UNIX -e '$s = IO::Socket::UNIX->new(shift) or die; fork or sleep' `
	folder := t.TempDir() // that of a subtest is too long for a socket
	for name, c := range map[string]struct {
		flags []string
		path  string
	}{
		"its address":           {path: `$FORGEYARD_ADDR_DB`},
		"its address, confined": {flags: []string{"--confine"}, path: `$FORGEYARD_ADDR_DB`},
		"its path, confined":    {flags: []string{"--confine"}, path: `"$0"`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			exectest.NeedNamespaces(t)
			path := filepath.Join(folder, name)
			l, err := net.Listen("unix", path)
			require.NoError(t, err)
			defer l.Close()
			opts := neverBlocked()
			opts.Providers = []sidecar.ProviderConfig{{Name: "db", URL: "unix://" + path}}
			p := startRun(t, sidecartest.Start(t, opts).Socket, c.flags, "bash", "-c", client+c.path, path)
			code, line := p.end()
			require.Equal(t, 1, code, line)
			require.Contains(t, line, "had an open connection through the sidecar")
		})
	}
}

func TestLeftovers_OfARunOnAnotherScopeCountForTheRunAroundIt(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	s, accept := withConsole(t)
	const outer = `export OUTER=$FORGEYARD_ADDR_CONSOLE; "$0" run --scope acme/migration:orders -- bash -c "$1"`
	const inner = `FORGEYARD_ADDR_CONSOLE=$OUTER; ` + leaveRemoteWork + `exit 3`
	p := startRun(t, s.Socket, nil, "bash", "-c", outer, self, inner)
	serveLikeSSH(t, accept())
	code, line := p.end()
	require.Equal(t, 3, code, line)
	released(t, s) // the inner one
	require.Equal(t, 1, released(t, s).Unknown)
}

func TestLeftovers_CountWhenTheyAreKilled(t *testing.T) {
	t.Parallel()
	const connectsAtTERM = `trap '` + startRemoteWork + `echo connected >&4; read -r <&3' TERM; echo ready; sleep 1000`
	const script = `exec 4>&1; read -r _ < <(bash -c "$0" 2>/dev/null); exit $1`
	for exitCode, want := range map[string]int{"3": 3, "0": 1} {
		t.Run("exit "+exitCode, func(t *testing.T) {
			t.Parallel()
			s, accept := withConsole(t)
			p := startRun(t, s.Socket, []string{"--kill-grace", "1h"}, "bash", "-c", script, connectsAtTERM, exitCode)
			serveLikeSSH(t, accept())
			require.Equal(t, "connected", p.hear(p.lines))
			require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
			code, line := p.end()
			require.Equal(t, want, code, line)
			require.Equal(t, 1, released(t, s).Unknown)
		})
	}
}

func TestLeftovers_DoNotPreventKeepOnFailure(t *testing.T) {
	t.Parallel()
	s, accept := withConsole(t)
	p := startRun(t, s.Socket, []string{"--keep-on-failure", "1h"}, "bash", "-c", leaveRemoteWork+`exit 3`)
	serveLikeSSH(t, accept())
	code, line := p.end()
	require.Equal(t, 3, code, line)
	require.Contains(t, p.stderr(), "stays held for 1h")
	require.Equal(t, effect.Unknown, newest(t, s).State)
}

func TestLeftovers_OfAFailedOnceMakeItsKeyUnknown(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	for _, want := range []int{3, cli.ExitBlocked} {
		p := startOnce(t, s, "v1", []string{"--retry-failed"}, "sh", "-c", `sleep 1000 & exit 3`)
		code, line := p.end()
		require.Equal(t, want, code, line)
		require.Contains(t, line, "processes that it had left behind were ended")
	}
}

func TestLeftovers_AreCalledAServiceOnlyIfTheyListenBeyondLoopback(t *testing.T) {
	sockets := map[string]string{ // the arguments of IO::Socket::IP, by the name of the process
		"tcp4-service":  `Listen => 1, LocalHost => "0.0.0.0"`,
		"tcp6-service":  `Listen => 1, LocalHost => "::"`,
		"udp4-service":  `Proto => "udp", LocalHost => "0.0.0.0", LocalPort => 8125`,
		"udp6-service":  `Proto => "udp", LocalHost => "::", LocalPort => 8126`,
		"tcp4-loopback": `Listen => 1, LocalHost => "127.0.0.2"`,
		"tcp6-loopback": `Listen => 1, LocalHost => "::1"`,
		"mapped":        `Listen => 1, LocalHost => "::ffff:127.0.0.1"`,
		"udp-loopback":  `Proto => "udp", LocalHost => "127.0.0.1", LocalPort => 8127`,
		"udp-client":    `Proto => "udp", LocalHost => "0.0.0.0"`,
		"udp-connected": `Proto => "udp", LocalHost => "0.0.0.0", LocalPort => 8128, PeerHost => "192.0.2.1", PeerPort => 9`,
	}
	script := ""
	for name, arguments := range sockets {
		script += fmt.Sprintf(`perl -MIO::Socket::IP -e '$0 = "%s"; $s = IO::Socket::IP->new(%s) or die; fork or sleep' || exit; `, name, arguments)
	}
	eachRunner(t, func(t *testing.T, r runner) {
		enterTestMachine(t, "192.0.2.1", "2001:db8::1")
		s := sidecartest.Start(t, slow())
		for flags, r := range map[string]runner{"--lock-only": r, "": r.withEnter(), "--confine": r} {
			p := r.startScript(s, `exec $run `+prod+` `+flags+` bash -c "$1"`, script)
			code, _ := p.end()
			require.Equal(t, 1, code, p.stderr())
			warning, failure, _ := strings.Cut(p.stderr(), "left unfinished work")
			all, listeners, _ := strings.Cut(warning, "These listened beyond loopback: ")
			require.Contains(t, listeners, "If one is a service, it is down", p.stderr())
			for name := range sockets {
				require.Contains(t, all, name)
				require.Equal(t, strings.HasSuffix(name, "-service"), strings.Contains(listeners, name), "%s %s: %s", flags, name, listeners)
				isTCPService := name == "tcp4-service" || name == "tcp6-service"
				require.Equal(t, isTCPService, strings.Contains(failure, name), "%s %s: %s", flags, name, failure)
			}
		}
	})
}

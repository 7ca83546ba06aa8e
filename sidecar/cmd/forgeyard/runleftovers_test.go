package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/exectest"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// leaveRemoteWork leaves a process behind that has an open connection, as `ssh ... &` does.
const leaveRemoteWork = startRemoteWork + `sleep 1000 & `

func TestLeftovers_CountAsCancelledOnlyAfterAFailure(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	once := []string{self, "once", "--operation", "acme/release.publish", "--subject", "shop", "--key", "v1", "--"}
	for name, c := range map[string]struct {
		flags, wrapper []string
		script         string
		code, unknown  int
	}{
		"failed":                 {script: leaveRemoteWork + `exit 3`, code: 3, unknown: 1},
		"failed, confined":       {flags: []string{"--confine"}, script: leaveRemoteWork + `exit 3`, code: 3, unknown: 1},
		"succeeded":              {script: leaveRemoteWork + `exit 0`},
		"failed, no connection":  {script: `sleep 1000 & ` + startRemoteWork + `exit 3`, code: 3},
		"failed in a nested run": {wrapper: []string{self, "run", "--scope", prod, "--"}, script: leaveRemoteWork + `exit 3`, code: 3, unknown: 1},
		"failed in once":         {wrapper: once, script: leaveRemoteWork + `exit 3`, code: 3, unknown: 1},
		"succeeded in once":      {wrapper: once, script: leaveRemoteWork + `exit 0`},
		"failed in effect": { // the effect and the connection
			wrapper: []string{self, "effect", "--provider", "git", "--operation", "push", "--failed", "3", "--"},
			script:  leaveRemoteWork + `exit 3`, code: 3, unknown: 2,
		},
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
	s, accept := withConsole(t)
	const connectsAtTERM = `trap '` + startRemoteWork + `echo connected >&4; read -r <&3' TERM; echo ready; sleep 1000`
	const script = `exec 4>&1; read -r _ < <(bash -c "$0" 2>/dev/null); exit 3`
	p := startRun(t, s.Socket, []string{"--kill-grace", "1h"}, "bash", "-c", script, connectsAtTERM)
	serveLikeSSH(t, accept())
	require.Equal(t, "connected", p.hear(p.lines))
	require.NoError(t, p.cmd.Process.Signal(unix.SIGTERM))
	code, line := p.end()
	require.Equal(t, 3, code, line)
	require.Equal(t, 1, released(t, s).Unknown)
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
		for _, flags := range []string{"", "--confine"} {
			p := r.startScript(s, `exec $run `+prod+` `+flags+` bash -c "$1"`, script)
			code, _ := p.end()
			require.Zero(t, code, p.stderr())
			all, listeners, _ := strings.Cut(p.stderr(), "These listened beyond loopback: ")
			require.Contains(t, listeners, "If one is a service, it is down", p.stderr())
			for name := range sockets {
				require.Contains(t, all, name)
				require.Equal(t, strings.HasSuffix(name, "-service"), strings.Contains(listeners, name), "%s %s: %s", flags, name, listeners)
			}
		}
	})
}

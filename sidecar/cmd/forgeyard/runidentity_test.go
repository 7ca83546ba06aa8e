package main

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

const asOtherUser = "setpriv --reuid=4711 --regid=4711 --clear-groups "

func TestFence_DialsAsTheUserOfTheCaller(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	connect := fmt.Sprintf(`bash -c 'cat </dev/tcp/127.0.0.1/%d'; `, l.Addr().(*net.TCPAddr).Port)
	p := startRun(t, sidecartest.Start(t, slow()).Socket, nil, "bash", "-c", asOtherUser+connect+connect)

	for _, want := range []uint32{4711, 0} {
		c, err := l.Accept()
		require.NoError(t, err)
		owner, isFound := jobnet.FindSocketOwner(c.RemoteAddr().(*net.TCPAddr), c.LocalAddr().(*net.TCPAddr))
		require.True(t, isFound)
		require.Equal(t, want, owner.UID)
		c.Close()
	}
	p.output()
}

func TestFence_ShowsAServerTheUserOfAClientOnItsMachine(t *testing.T) {
	const printUser = `$c = $s->accept; $port = sprintf(":%04X", $c->peerport); open(T, "/proc/net/tcp");
		@row = split, $row[1] =~ /$port/ && print "$row[7]\n" while <T>`
	p := startRun(t, startTestMachine(t).Socket, nil, "bash", "-c", listenThenAsk("127.0.0.1:3000", printUser))
	require.Equal(t, "listening", p.hear(p.lines))

	startProgram(t, []string{"sh", "-c", asOtherUser + `bash -c 'cat </dev/tcp/127.0.0.1/3000'`})

	require.Equal(t, "4711", p.hear(p.lines))
}

func TestFence_RefusesToDropAmbientCapabilities(t *testing.T) {
	t.Parallel()
	for capability, want := range map[string]int{"dac_read_search": cli.ExitRefused, "wake_alarm": 0} {
		r := newOrdinaryRunner(t)
		r.by = slices.Concat(r.by, []string{"--no-new-privs", "--inh-caps=+" + capability, "--ambient-caps=+" + capability})
		p := r.startScript(sidecartest.Start(t, slow()), `$run `+prod+` true || { code=$?; setpriv --ambient-caps=-all $run `+prod+` true && exit $code; }`, "")
		code, _ := p.end()
		require.Equal(t, want, code, p.stderr())
		if want != 0 {
			require.Contains(t, p.stderr(), "would lose its ambient capabilities")
		}
	}
}

func TestFence_RefusesARelayThatPassesNoDescriptors(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	s := sidecartest.Start(t, slow())
	relay, err := net.Listen("unix", filepath.Join(filepath.Dir(s.Socket), "relay"))
	require.NoError(t, err)
	defer relay.Close()
	go func() {
		for c, err := relay.Accept(); err == nil; c, err = relay.Accept() {
			if sidecar, err := net.Dial("unix", s.Socket); err == nil {
				go func() { _, _ = io.Copy(sidecar, c); sidecar.Close() }()
				go func() { _, _ = io.Copy(c, sidecar); c.Close() }()
			}
		}
	}()

	code, line := startRun(t, relay.Addr().String(), nil, "true").end()

	require.Equal(t, cli.ExitRefused, code, line)
	require.Regexp(t, "passes no descriptors.*--lock-only", line)
}

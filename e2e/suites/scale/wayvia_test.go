package scale_test

import (
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/accept"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/loopssh"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/e2e/relay"
)

const viaRoundTrip = 30 * time.Millisecond

// gateScript follows loopssh.SetUpScript. It gives logins the sidecar, and writes an ssh that uses the configuration.
const gateScript = `
echo "SetEnv PATH=$PATH FORGEYARD_SOCKET=$FORGEYARD_SOCKET HOME=$PWD" >>sshd_config
mkdir client
printf '#!/bin/sh\nexec %s -F %s "$@"\n' "$(command -v ssh)" "$PWD/ssh_config" >client/ssh
chmod +x client/ssh
`

// BenchmarkWayVia times `run --via` beside ssh, through one sshd that is 30 ms away.
func BenchmarkWayVia(b *testing.B) {
	shop := startShop(b)
	r := startRunner(b, cluster.Provider{Name: "shop", URL: "tcp://" + shop})
	r.startGate()
	via := func(script string) string {
		const run = `PATH=$PWD/client:$PATH forgeyard run --via gate --open-ports --scope acme/custom:via`
		return run + ` -- sh -ec 'SHOP=$FORGEYARD_ADDR_SHOP; ` + script + `'`
	}
	compare(b, comparison{
		name:         "`--via` at 30 ms: n runs",
		sizes:        []int{1},
		work:         r.printsOK(inLoop(via(plainStep))),
		baselineName: "`ssh`",
		baseline:     r.printsOK(inLoop("client/ssh gate " + plainStep)),
	})

	tunnel := "SHOP=" + r.startTunnel(shop) + "; "
	for _, transfer := range []struct{ name, script string }{{"upload", upload}, {"download", download}} {
		b.Run(transfer.name, func(b *testing.B) {
			r := r
			r.b = b
			compare(b, comparison{
				name:         "`--via` at 30 ms: " + transfer.name + " of n MB",
				sizes:        tenfold(4),
				work:         r.transfers(via(transfer.script)),
				baselineName: "`ssh -L`",
				baseline:     r.transfers(tunnel + transfer.script),
				target:       measure.AtMost(2.5),
			})
		})
	}
}

// startGate starts an sshd for each connection, as inetd does, behind a relay that delays all data.
func (r runner) startGate() {
	sshd := fixture.FindProgram(r.b, "sshd")
	if os.Geteuid() == 0 { // as root, sshd needs this folder, which only its service makes
		require.NoError(r.b, os.MkdirAll("/run/sshd", 0o755))
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(r.b, err)
	r.b.Cleanup(func() { listener.Close() })
	go accept.Serve(listener, func(conn net.Conn) {
		socket, err := conn.(*net.TCPConn).File()
		if err != nil {
			return // ssh then fails
		}
		defer socket.Close()
		cmd := exec.CommandContext(r.b.Context(), sshd, "-i", "-f", filepath.Join(r.Dir, "sshd_config"))
		cmd.Stdin = socket
		cmd.Stdout = socket
		_ = cmd.Run() // it also fails when a client disconnects
	})

	link, err := relay.New(listener.Addr().String())
	require.NoError(r.b, err)
	r.b.Cleanup(link.Close)
	link.Delay(viaRoundTrip / 2)
	_, port, err := net.SplitHostPort(link.Addr)
	require.NoError(r.b, err)
	setUp := r.script(loopssh.SetUpScript+gateScript, 1)
	setUp.Args = append(setUp.Args, port)
	timeCommand(r.b, setUp)
}

// startTunnel returns the local address of an `ssh -L` to a server.
func (r runner) startTunnel(server string) (address string) {
	free, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(r.b, err)
	address = free.Addr().String()
	require.NoError(r.b, free.Close())

	const ssh = `exec client/ssh -N -o ExitOnForwardFailure=yes -o PermitLocalCommand=yes -o "LocalCommand=echo ready"`
	cmd := r.script(fmt.Sprintf("%s -L %s:%s gate", ssh, address, server), 1)
	output := r.startWithOutput(cmd)
	r.b.Cleanup(func() { _ = cmd.Wait() }) // the end of the benchmark has killed it
	require.Equal(r.b, "ready\n", r.readLine(output))
	return address
}

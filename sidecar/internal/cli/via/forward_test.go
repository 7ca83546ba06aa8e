//go:build unix

package via

import (
	"io"
	"net"
	"strings"
	"syscall"
	"testing"

	"github.com/hashicorp/yamux"
	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"
)

// forwardTo returns a port of a job that leads to target. The server has granted only the address granted.
func forwardTo(t *testing.T, target, granted string) string {
	near, far := net.Pipe()
	client, err := yamux.Client(near, newSessionConfig())
	require.NoError(t, err)
	server, err := yamux.Server(far, newSessionConfig())
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	go (&link{session: server}).serveConnections(map[string]string{"URL": "http://" + granted + "/base"}, func() {})
	f := newForwarder(&link{session: client})
	t.Cleanup(func() { f.closePorts() })
	local, err := f.forwardAddresses(map[string]string{"ADDR": target})
	require.NoError(t, err)
	return local["ADDR"]
}

func listen(t *testing.T) net.Listener {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { listener.Close() })
	return listener
}

func dial(t *testing.T, address string) *net.TCPConn {
	conn, err := net.Dial("tcp", address)
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return conn.(*net.TCPConn)
}

// connect returns both ends of a forwarded connection.
func connect(t *testing.T) (command, sidecar *net.TCPConn) {
	listener := listen(t)
	command = dial(t, forwardTo(t, listener.Addr().String(), listener.Addr().String()))
	accepted, err := listener.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { accepted.Close() })
	return command, accepted.(*net.TCPConn)
}

func TestForward_KeepsAHalfClose(t *testing.T) {
	t.Parallel()
	command, sidecar := connect(t)
	text := strings.Repeat("0123456789", 100_000)
	for _, ends := range [][2]*net.TCPConn{{command, sidecar}, {sidecar, command}} {
		go func() {
			_, _ = io.WriteString(ends[0], text)
			_ = ends[0].CloseWrite()
		}()
		got, err := io.ReadAll(ends[1])
		require.NoError(t, err)
		require.Equal(t, text, string(got))
	}
}

func TestForward_KeepsTheOrderOfConnections(t *testing.T) {
	t.Parallel()
	listener := listen(t)
	address := forwardTo(t, listener.Addr().String(), listener.Addr().String())
	const connections = 100
	for i := range byte(connections) {
		_, err := dial(t, address).Write([]byte{i})
		require.NoError(t, err)
	}
	for i := range byte(connections) {
		accepted, err := listener.Accept()
		require.NoError(t, err)
		got := make([]byte, 1)
		_, err = io.ReadFull(accepted, got)
		require.NoError(t, err)
		require.Equal(t, i, got[0])
		accepted.Close()
	}
}

func TestForward_PassesOnAReset(t *testing.T) {
	t.Parallel()
	t.Run("to the command", func(t *testing.T) {
		command, sidecar := connect(t)
		resetConnection(sidecar)
		_, err := io.ReadAll(command)
		require.ErrorIs(t, err, syscall.ECONNRESET)
	})
	t.Run("to the sidecar", func(t *testing.T) {
		command, sidecar := connect(t)
		resetConnection(command)
		_, err := io.ReadAll(sidecar)
		require.ErrorIs(t, err, syscall.ECONNRESET)
	})
}

func TestForward_EndsADownloadThatTheCommandHasLeft(t *testing.T) {
	t.Parallel()
	command, sidecar := connect(t)
	command.Close()
	var err error
	for err == nil {
		_, err = sidecar.Write(make([]byte, maxFrameSize))
	}
	require.ErrorAs(t, err, new(syscall.Errno))
}

func TestForward_ReachesOnlyAddressesOfTheGrant(t *testing.T) {
	t.Parallel()
	other := listen(t)
	command, err := net.Dial("tcp", forwardTo(t, other.Addr().String(), listen(t).Addr().String()))
	if err == nil {
		defer command.Close()
		_, err = io.ReadAll(command)
	}
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

func TestApplyFlags_RefusesWhatWouldActOnTheServer(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"check", "status-file", "hand-on-to", "confine"} {
		t.Run(name, func(t *testing.T) {
			set := pflag.NewFlagSet("run", pflag.ContinueOnError)
			value := set.String(name, "", "")
			require.ErrorContains(t, ApplyFlags(set, []Flag{{Name: name, Value: "x"}}), "cannot be combined with --via")
			require.Empty(t, *value)
		})
	}
}

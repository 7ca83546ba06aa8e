//go:build linux

package confine

import (
	"net/netip"
	"os"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/rights"
)

// acceptCaller returns both ends of a connection that this process has made with these credentials.
func acceptCaller(t *testing.T, as credentials) (run control.Conn, caller *os.File) {
	dir := newShortFolder(t)
	exectest.Open(t, dir, 0o755)
	l := listenUnix(t, dir+"/run")
	require.NoError(t, allowEveryUser(dir+"/run"))
	caller, err := as.connectSocket(dir + "/run")
	require.NoError(t, err)
	t.Cleanup(func() { caller.Close() })
	conn, err := l.AcceptUnix()
	require.NoError(t, err)
	t.Cleanup(func() { conn.Close() })
	return control.Conn{UnixConn: conn}, caller
}

func TestNewSocketForCaller_BelongsToTheCaller(t *testing.T) {
	exectest.NeedRoot(t, "to act as another user")
	run, noSample := acceptCaller(t, credentials{uid: 4711, gid: 4712})
	sample, err := jobnet.NewTCPSocket(netip.IPv4Unspecified())
	require.NoError(t, err)
	defer sample.Close()

	_, err = new(Network).newSocketForCaller(run, "127.0.0.1", noSample)
	require.ErrorIs(t, err, jobnet.ErrNoTCPSocket)

	socket, err := new(Network).newSocketForCaller(run, "127.0.0.1", sample)
	require.NoError(t, err)
	defer socket.Close()
	info, err := socket.Stat()
	require.NoError(t, err)
	require.EqualValues(t, 4711, info.Sys().(*syscall.Stat_t).Uid)
}

func TestServeSSHConfigCopy_RefusesACallerWithFewerRights(t *testing.T) {
	f := newSocketFixture(t, false)
	f.jobStart = func() (rights.Rights, error) { return rights.Rights{}, nil } // no process is in that sandbox
	run, caller := acceptCaller(t, readOwnCredentials())
	_, err := caller.WriteString("/etc/passwd")
	require.NoError(t, err)

	f.serveSSHConfigCopy(run.UnixConn)

	require.Contains(t, <-f.log, "ssh will reject the owner of /etc/passwd in a step, because "+errFewerRights.Error())
}

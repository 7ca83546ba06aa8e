package egress

import (
	"net"
	"os"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// A closed socket and a port without a connection have no owner. The kernel reports root for the
// first, and the user of a listener for the second.
func TestBothWaysNameOnlyTheOwnerOfAnOpenSocket(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	caller, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	from, to := caller.LocalAddr().(*net.TCPAddr), l.Addr().(*net.TCPAddr)
	want := os.Getuid()
	if want == 0 { // which is also what a wrong field would say
		want = 4711
		_, err := delivery.Ask(caller.(*net.TCPConn), func(fd int) (int, error) { return 0, unix.Fchown(fd, want, -1) })
		require.NoError(t, err)
	}
	owner, err := socketOwnerByProc(from, to)
	require.NoError(t, err)
	require.EqualValues(t, want, owner.UID)
	if same, ok := jobnet.FindSocketOwner(from, to); ok {
		require.Equal(t, owner, same)
	} else {
		t.Log("this kernel does not answer sock_diag")
	}

	require.NoError(t, caller.Close())
	for _, pair := range [][2]*net.TCPAddr{{to, {IP: to.IP, Port: 1}}, {from, to}} {
		_, ok := jobnet.FindSocketOwner(pair[0], pair[1])
		require.False(t, ok)
		_, err := socketOwnerByProc(pair[0], pair[1])
		require.ErrorIs(t, err, errCallerGone)
	}
}

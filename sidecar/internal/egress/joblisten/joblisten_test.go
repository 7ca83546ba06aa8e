package joblisten

import (
	"net"
	"net/netip"
	"os"
	"runtime"
	"testing"

	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

const jobUID = 4711

// sidecar has one listener. The test itself runs in another network namespace.
type sidecar struct {
	*Listeners
	t        *testing.T
	listener net.Listener
	at       netip.AddrPort
}

func startSidecarAndLeave(t *testing.T) sidecar {
	own, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	s := sidecar{Listeners: New(clock.System()), t: t, at: netip.MustParseAddrPort(own.Addr().String())}
	s.listener = s.Wrap(own)
	t.Cleanup(func() { s.listener.Close() })
	runtime.LockOSThread() // for good: the thread ends with the test
	if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
		require.Empty(t, os.Getenv("CI"), "this test needs a network namespace: %v", err)
		t.Skipf("needs a network namespace: %v", err)
	}
	require.NoError(t, netlink.LinkSetUp(&netlink.Device{Index: 1}))
	return s
}

// offer passes new sockets, which change may replace.
func (s sidecar) offer(change func(*Offer)) (withdraw func(), _ error) {
	tcp, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM, 0)
	require.NoError(s.t, err)
	defer unix.Close(tcp)
	diag, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM, unix.NETLINK_SOCK_DIAG)
	require.NoError(s.t, err)
	defer unix.Close(diag)
	o := Offer{Address: s.at, Namespace: 1, UID: jobUID, TCP: tcp, Diag: diag}
	change(&o)
	return s.Add(o)
}

func (s sidecar) mustOffer() (withdraw func()) {
	withdraw, err := s.offer(func(*Offer) {})
	require.NoError(s.t, err)
	return withdraw
}

// connectAs returns the user that the sidecar sees.
func (s sidecar) connectAs(uid int) uint32 {
	require.NoError(s.t, unix.Setfsuid(uid)) // of this thread; it owns new sockets
	c, err := net.Dial("tcp", s.at.String())
	require.NoError(s.t, unix.Setfsuid(0))
	require.NoError(s.t, err)
	defer c.Close()
	accepted, err := s.listener.Accept()
	require.NoError(s.t, err)
	defer accepted.Close()
	seen, err := egress.CallerUID(accepted)
	require.NoError(s.t, err)
	return seen
}

func (s sidecar) requireClosed() {
	_, err := net.Dial("tcp", s.at.String())
	require.ErrorIs(s.t, err, unix.ECONNREFUSED)
}

func TestAConnectionCountsAsTheUserOfTheJob(t *testing.T) {
	s := startSidecarAndLeave(t)
	require.NoError(t, unix.Setfsuid(1000))
	s.mustOffer()
	require.EqualValues(t, jobUID, s.connectAs(1000))
	require.EqualValues(t, jobUID, s.connectAs(0), "root of a container need not be root of the machine")
	require.EqualValues(t, uint32(noUser), s.connectAs(1001))
}

func TestASocketLastsUntilItsLastJobLeaves(t *testing.T) {
	s := startSidecarAndLeave(t)
	s.requireClosed()
	first, second := s.mustOffer(), s.mustOffer()
	first()
	first()
	s.connectAs(0)
	second()
	s.requireClosed()
	s.mustOffer()
	s.connectAs(0)
}

func TestASocketClosesWithItsListener(t *testing.T) {
	s := startSidecarAndLeave(t)
	withdraw := s.mustOffer()
	require.NoError(t, s.listener.Close())
	s.requireClosed()
	withdraw()
	_, err := s.offer(func(*Offer) {})
	require.ErrorIs(t, err, ErrNoListener)
}

func TestOtherSocketsAndAddressesAreRejected(t *testing.T) {
	s := startSidecarAndLeave(t)
	_, err := s.offer(func(o *Offer) { o.Address = netip.MustParseAddrPort("127.0.0.1:1") })
	require.ErrorIs(t, err, ErrNoListener)
	_, err = s.offer(func(o *Offer) { o.Diag = o.TCP })
	require.ErrorIs(t, err, ErrWrongSocket)
	_, err = s.offer(func(o *Offer) { o.TCP = o.Diag })
	require.ErrorIs(t, err, ErrWrongSocket)
	s.requireClosed()
}

func TestSetPaused_LeavesOnlyTheConnectionsOfTheMachineInTheirQueue(t *testing.T) {
	t.Parallel()
	ofMachine := make(chan net.Conn)
	s := startSidecarAndLeave(t)
	s.mustOffer()
	s.listener.(*listener).SetPaused(true)
	go func() { // on another thread, and so in the namespace of the machine
		c, _ := net.Dial("tcp", s.at.String()) // the test finds nil
		ofMachine <- c
	}()
	waiting := <-ofMachine
	require.NotNil(t, waiting)
	defer waiting.Close()
	require.EqualValues(t, jobUID, s.connectAs(0))

	s.listener.(*listener).SetPaused(false)
	accepted, err := s.listener.Accept()
	require.NoError(t, err)
	defer accepted.Close()
	require.Equal(t, waiting.LocalAddr().String(), accepted.RemoteAddr().String())
}

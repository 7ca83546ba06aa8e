//go:build linux

package confine

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

const waitTimeout = time.Minute

func listen(t *testing.T) (*net.TCPListener, netip.AddrPort) {
	t.Helper()
	var cfg net.ListenConfig
	cfg.SetMultipathTCP(false)
	l, err := cfg.Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	return l.(*net.TCPListener), l.Addr().(*net.TCPAddr).AddrPort()
}

func dial(t *testing.T, l net.Listener) *net.TCPConn {
	t.Helper()
	c, err := net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(waitTimeout)))
	return c.(*net.TCPConn)
}

func accept(t *testing.T, l *net.TCPListener) *net.TCPConn {
	t.Helper()
	require.NoError(t, l.SetDeadline(time.Now().Add(waitTimeout)))
	c, err := l.AcceptTCP()
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(waitTimeout)))
	return c
}

func reset(c *net.TCPConn) {
	_ = c.SetLinger(0) // it is open
	c.Close()
}

// fixture is a Network without a namespace: the listener of the job has another port than the sidecar.
type fixture struct {
	*Network
	t               *testing.T
	log             chan string
	inside, sidecar *net.TCPListener
	isUncertain     atomic.Bool
}

func newFixture(t *testing.T, sidecars ...func(context.Context) ([]netip.AddrPort, error)) *fixture {
	t.Helper()
	f := &fixture{t: t, log: make(chan string, 100)}
	var at netip.AddrPort
	var err error
	f.sidecar, at = listen(t)
	f.Network, err = newNetwork(Config{
		Addresses:   []netip.AddrPort{at},
		Sidecars:    sidecars,
		Clock:       clock.System(),
		IsUncertain: func() bool { return f.isUncertain.Load() },
		Providers:   map[string]string{"console": at.String()},
		Say:         func(format string, args ...any) { f.log <- fmt.Sprintf(format, args...) },
	})
	require.NoError(t, err)
	unix.Close(f.plan.FD)
	f.settleTimeout = waitTimeout
	t.Cleanup(f.Close)
	f.inside, err = f.offer(at)
	require.NoError(t, err)
	return f
}

func (f *fixture) offer(at netip.AddrPort) (*net.TCPListener, error) {
	l, _ := listen(f.t)
	var file *os.File
	require.NoError(f.t, jobnet.WithFD(l, func(fd int) error {
		copied, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
		file = os.NewFile(uintptr(copied), "listener")
		return err
	}))
	return l, f.handleOffer(at.String(), file)
}

// connect returns when the relay passes data. A reset before that would fail its dial.
func (f *fixture) connect() (job, sidecar *net.TCPConn) {
	job, sidecar = dial(f.t, f.inside), accept(f.t, f.sidecar)
	_, err := job.Write([]byte{0})
	require.NoError(f.t, err)
	_, err = io.ReadFull(sidecar, make([]byte, 1))
	require.NoError(f.t, err)
	return job, sidecar
}

func TestBothHalvesEndIndependently(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	job, sidecar := f.connect()
	job2, sidecar2 := f.connect()
	for _, c := range [][2]*net.TCPConn{{job, sidecar}, {sidecar, job}, {sidecar2, job2}, {job2, sidecar2}} {
		const size = 8 << 20
		go func() {
			_, _ = c[0].Write(make([]byte, size)) // the reader checks
			_ = c[0].CloseWrite()
		}()
		n, err := io.Copy(io.Discard, c[1])
		require.NoError(t, err)
		require.EqualValues(t, size, n)
	}
}

func TestAResetIsNeverACleanEnd(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	job, sidecar := f.connect()
	_, err := io.WriteString(sidecar, "refused")
	require.NoError(t, err)
	reset(sidecar)
	got, err := io.ReadAll(job)
	require.ErrorIs(t, err, unix.ECONNRESET)
	require.Equal(t, "refused", string(got), "what came before the reset")

	job, sidecar = f.connect()
	reset(job)
	_, err = io.ReadAll(sidecar)
	require.ErrorIs(t, err, unix.ECONNRESET)
}

func TestAResetReachesAJobThatOnlyWrites(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	job, sidecar := f.connect()
	fillBuffers(t, sidecar)
	reset(sidecar)
	var err error
	for err == nil {
		_, err = job.Write(make([]byte, 1<<20))
	}
	require.NotErrorIs(t, err, os.ErrDeadlineExceeded)
}

// fillBuffers writes until the relay reads no more.
func fillBuffers(t *testing.T, c *net.TCPConn) {
	t.Helper()
	for n := 1; n > 0; {
		require.NoError(t, c.SetWriteDeadline(time.Now().Add(200*time.Millisecond)))
		n, _ = c.Write(make([]byte, 1<<20))
	}
}

func TestAClosedAddressOfTheSidecarResetsAndIsExplained(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.sidecar.Close()
	c, err := net.Dial("tcp", f.inside.Addr().String())
	if err == nil { // the reset can come first
		defer c.Close()
		_, err = io.ReadAll(c)
	}
	require.ErrorIs(t, err, unix.ECONNRESET)
	require.Contains(t, <-f.log, "the sidecar has not accepted a connection, and nothing was sent")
}

func TestOnlyAddressesOfHoldsAreRelayed(t *testing.T) {
	t.Parallel()
	_, first := listen(t)
	_, second := listen(t)
	_, service := listen(t)
	current := []netip.AddrPort{first}
	f := newFixture(t, func(context.Context) ([]netip.AddrPort, error) { return nil, nil }, func(context.Context) ([]netip.AddrPort, error) { return current, nil })
	_, err := f.offer(service)
	require.ErrorIs(t, err, errNoHold)
	_, err = f.offer(first)
	require.NoError(t, err)
	current = []netip.AddrPort{second}
	_, err = f.offer(second)
	require.NoError(t, err)
	require.NotContains(t, f.relay.listeners, first, "the address of a hold that has ended")
	require.Len(t, f.relay.listeners, 2)
}

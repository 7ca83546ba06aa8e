package forward_test

import (
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// run plays the run of a confined job, for one connection.
type run struct {
	*jobnet.Stream
	t *testing.T
}

func setupForJobs(t *testing.T) *bench {
	return setupWith(t, forward.Provider{Name: "all", URL: "connect://*"}, nil)
}

// beginConnection asks as the user uid for the address of a tcp:// URL.
func (b *bench) beginConnection(uid int, url string) run {
	to := netip.MustParseAddrPort(strings.TrimPrefix(url, "tcp://"))
	return b.askAsRun(uid, jobnet.ConnectRequest{Dial: &jobnet.DialRequest{To: to}})
}

// askAsRun adds the hold to a request, and sends it.
func (b *bench) askAsRun(uid int, request jobnet.ConnectRequest) run {
	request.HoldKeys, request.Namespace = []string{b.hold.Term.Key.Secret()}, jobnet.Namespace()
	own, other := newSocketPair(b.t, unix.SOCK_STREAM)
	go func() {
		defer other.Close()
		b.forward.ServeJob(&jobnet.Stream{UnixConn: other}, uint32(uid), request, func() bool { return !b.isPaused.Load() })
	}()
	return run{&jobnet.Stream{UnixConn: own}, b.t}
}

func newSocketPair(t *testing.T, kind int) (_, _ *net.UnixConn) {
	fds, err := unix.Socketpair(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	var ends [2]*net.UnixConn
	for i, fd := range fds {
		c, err := jobnet.ToConn[*net.UnixConn](os.NewFile(uintptr(fd), "socket"))
		require.NoError(t, err)
		require.NoError(t, c.SetDeadline(time.Now().Add(patience)))
		t.Cleanup(func() { c.Close() })
		ends[i] = c
	}
	return ends[0], ends[1]
}

func (r run) expect(step jobnet.ConnectStep) jobnet.ConnectResponse {
	r.t.Helper()
	var response jobnet.ConnectResponse
	require.NoError(r.t, r.Receive(&response))
	require.Equal(r.t, step, response.Step, response.Text)
	return response
}

func (r run) lendSocket() {
	r.expect(jobnet.NeedsSocket)
	socket, err := jobnet.NewTCPSocket(netip.IPv4Unspecified())
	require.NoError(r.t, err)
	require.NoError(r.t, r.SendSocket(socket))
}

// newJobConnection returns both ends of a connection.
func newJobConnection(t *testing.T) (job, admitted *net.TCPConn) {
	url, accepted := device(t)
	c, err := net.Dial("tcp", strings.TrimPrefix(url, "tcp://"))
	require.NoError(t, err)
	t.Cleanup(func() { c.Close() })
	require.NoError(t, c.SetDeadline(time.Now().Add(patience)))
	return c.(*net.TCPConn), <-accepted
}

// connectJob returns when a first message of the job has reached the provider.
func (b *bench) connectJob() (_ run, job, provider *net.TCPConn) {
	url, accepted := device(b.t)
	r := b.beginConnection(os.Getuid(), url)
	r.lendSocket()
	r.expect(jobnet.Connected)
	job, admitted := newJobConnection(b.t)
	require.NoError(b.t, r.SendSocket(admitted))
	write(b.t, job, "hello")
	r.expect(jobnet.Forwarded)
	provider = <-accepted
	require.Equal(b.t, "hello", read(b.t, provider, 5))
	return r, job, provider
}

func TestServeJob_CutsTheJobsOwnSocketAtALoss(t *testing.T) {
	t.Parallel()
	b := setupForJobs(t)
	_, job, provider := b.connectJob()
	b.lose()
	for _, c := range []net.Conn{job, provider} {
		_, err := io.ReadAll(c)
		require.ErrorIs(t, err, syscall.ECONNRESET)
	}
	require.Equal(t, effect.Unknown, b.only().State)
}

func TestServeJob_SendsNothingAfterALossDuringTheHandshake(t *testing.T) {
	t.Parallel()
	b := setupForJobs(t)
	url, accepted := device(t)
	r := b.beginConnection(os.Getuid(), url)
	r.lendSocket()
	r.expect(jobnet.Connected)
	provider := <-accepted
	b.lose()
	require.Contains(t, r.expect(jobnet.Rejected).Text, "revoked")
	job, admitted := newJobConnection(t)
	write(t, job, "late")
	_ = r.SendSocket(admitted) // the stream may have ended
	got, _ := io.ReadAll(provider)
	require.Empty(t, got)
	require.Equal(t, effect.Failed, b.only().State)
}

func TestServeJob_DialsNothingAfterALoss(t *testing.T) {
	t.Parallel()
	b := setupForJobs(t)
	url, _ := device(t)
	b.lose()
	require.Contains(t, b.beginConnection(os.Getuid(), url).expect(jobnet.Rejected).Text, "revoked")
}

func TestServeJob_RejectsAnotherUser(t *testing.T) {
	t.Parallel()
	url, _ := device(t)
	response := setupForJobs(t).beginConnection(os.Getuid()+1, url).expect(jobnet.Rejected)
	require.Equal(t, "the caller is another user than the holder", response.Text)
}

func TestServeJob_ReportsAClosedPortAndBlocksNothing(t *testing.T) {
	t.Parallel()
	b := setupForJobs(t)
	url, _ := device(t)
	r := b.beginConnection(os.Getuid(), strings.Replace(url, "127.0.0.1", "127.0.0.2", 1))
	r.lendSocket()
	r.expect(jobnet.Refused)
	require.Equal(t, effect.Failed, b.only().State)
}

func TestServeJob_EndsTheStreamWithTheConnection(t *testing.T) {
	t.Parallel()
	b := setupForJobs(t)
	r, job, provider := b.connectJob()
	require.NoError(t, r.SendFlush())
	write(t, job, "last")
	job.Close()
	rest, err := io.ReadAll(provider)
	require.NoError(t, err)
	require.Equal(t, "last", string(rest))
	provider.Close()
	require.ErrorIs(t, r.Receive(new(jobnet.ConnectResponse)), io.EOF)
	require.Equal(t, effect.Succeeded, b.only().State)
}

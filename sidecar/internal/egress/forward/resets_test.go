package forward_test

import (
	"io"
	"net"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestReset_OfAJobFollowsItsDataAndLeavesARequestUnknown(t *testing.T) {
	t.Parallel()
	for last, want := range map[string]effect.State{"bye": effect.Succeeded, strings.Repeat("request ", 20): effect.Unknown} {
		o := setupOutage(t, lease.ReconcileAfter)
		job, provider := o.openSession()
		write(t, job, last)
		egress.ResetConn(job)

		got, err := io.ReadAll(provider)
		require.ErrorIs(t, err, syscall.ECONNRESET)
		require.Equal(t, last, string(got))
		require.Equal(t, want, o.only().State)
	}
}

func TestReset_WaitsForTheResponseToAJobThatHasGone(t *testing.T) {
	t.Parallel()
	url, accepted := device(t)
	b := setup(t, url, nil)
	job := b.dial()
	provider := <-accepted
	write(t, job, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
	require.NoError(t, job.Close())
	_, err := io.ReadAll(provider)
	require.NoError(t, err)

	for _, piece := range strings.SplitAfter("HTTP/1.1 200 OK\r\nContent-Length: 9\r\n\r", "\n") {
		write(t, provider, piece)
		delivery.AwaitAcked(t.Context(), clock.System(), provider)
	}
	awaitOtherTraffic(t)
	require.False(t, egress.HasEnded(provider))
	write(t, provider, "\n")

	require.Eventually(t, func() bool { return egress.HasEnded(provider) }, patience, time.Millisecond)
	require.Equal(t, effect.Succeeded, b.only().State)
}

// awaitOtherTraffic lets many messages pass another forwarder, which takes longer than a reset would.
func awaitOtherTraffic(t *testing.T) {
	job, provider := setupOutage(t, lease.FreeAfter).openSession()
	for range 200 {
		exchange(t, job, provider)
	}
}

func TestOutage_HoldsBackAnUrgentByte(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.ReconcileAfter)
	job, provider := o.openSession()
	hasUrgentByte := func() bool {
		events, _ := delivery.Poll(provider, unix.POLLPRI)
		return events != 0
	}
	o.publish(func(x *ownership.Term) { x.State = ownership.Uncertain })
	_, err := delivery.Ask(job, func(fd int) (bool, error) { return true, unix.Sendto(fd, []byte("!"), unix.MSG_OOB, nil) })
	require.NoError(t, err)
	requireNothingArrives(t, job, provider)
	require.False(t, hasUrgentByte())

	o.resume()
	require.Eventually(t, hasUrgentByte, patience, time.Millisecond)
}

// stallProvider returns the bytes that the job has sent to a provider which reads nothing.
func stallProvider(t *testing.T, job *net.TCPConn) (sent int) {
	for stalls := 0; stalls < 2; { // a freeze of the machine can cause one
		require.NoError(t, job.SetWriteDeadline(time.Now().Add(300*time.Millisecond)))
		n, _ := job.Write(make([]byte, 1<<20))
		sent += n
		stalls++
		if n > 0 {
			stalls = 0
		}
	}
	return sent
}

func TestOutage_SparesTheConnectionOfAStalledProvider(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.ReconcileAfter)
	job, provider := o.openSession()
	sent := stallProvider(t, job)
	require.NoError(t, job.CloseWrite())

	o.suspend()
	had := delivery.CountUnread(provider)
	read(t, provider, int(had))
	select {
	case <-o.gateWaits: // the sidecar has found the room
	case <-time.After(patience):
		require.FailNow(t, "the write does not wait")
	}
	requireNothingArrives(t, job, provider)

	o.resume()
	rest, err := io.Copy(io.Discard, provider)
	require.NoError(t, err)
	require.EqualValues(t, sent, had+rest)
}

func TestReset_LetsAProviderRespondToAnHTTPWrite(t *testing.T) {
	t.Parallel()
	url, accepted := device(t)
	b := setup(t, url, nil)
	job := b.dial()
	provider := <-accepted
	write(t, job, "POST / HTTP/1.1\r\nHost: a\r\nContent-Length: 0\r\n\r\n")
	read(t, provider, 1)
	egress.ResetConn(job)

	_, err := io.ReadAll(provider)
	require.NoError(t, err)
	write(t, provider, "HTTP/1.1 204 No Content\r\n\r\n")
	require.Equal(t, effect.Succeeded, b.only().State)
}

func TestReset_LetsAProviderCloseAfterItsEarlyResponse(t *testing.T) {
	t.Parallel()
	url, accepted := device(t)
	b := setup(t, url, nil)
	job := b.dial()
	provider := <-accepted
	const response = "HTTP/1.1 413 Too Large\r\nContent-Length: 9\r\n\r\n"
	write(t, job, "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 9000\r\n\r\n")
	read(t, provider, 1)
	write(t, provider, response)
	read(t, job, len(response))
	write(t, job, strings.Repeat("body ", 100))
	egress.ResetConn(job)

	_, err := io.ReadAll(provider)
	require.NoError(t, err)
	require.NoError(t, provider.Close())
	require.Equal(t, effect.Succeeded, b.only().State)
}

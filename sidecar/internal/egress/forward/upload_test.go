package forward_test

import (
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/forward"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// sendUntilFull returns how much it has written when the provider's queue, and all before it, take no more.
func sendUntilFull(t *testing.T, c *net.TCPConn) (sent int64) {
	t.Helper()
	for n := 1; n > 0; sent += int64(n) {
		require.NoError(t, c.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
		n, _ = c.Write(make([]byte, 1<<20)) // it fails at the deadline
	}
	return sent
}

func (b *bench) flushInBackground() <-chan struct{} {
	flushed := make(chan struct{})
	go func() {
		defer close(flushed)
		b.deliveries.Flush([]ownership.Key{b.hold.Term.Key})
	}()
	return flushed
}

func (b *bench) awaitFlushOf(provider string) {
	b.t.Helper()
	require.Eventually(b.t, func() bool {
		awaited, _ := b.deliveries.FindAwaited(b.hold.Term.Key)
		return awaited == provider
	}, patience, time.Millisecond)
}

func (b *bench) findFailure() *undelivered.Failure { return b.deliveries.FindFailure(b.hold.Term.Key) }

func TestFlush_WaitsUntilTheProviderHasAll(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	caller := b.dial()
	provider := <-conns
	sent := sendUntilFull(t, caller)
	caller.Close()
	flushed := b.flushInBackground()
	b.awaitFlushOf("console")

	received, err := io.Copy(io.Discard, provider)
	require.NoError(t, err)
	require.Equal(t, sent, received)
	<-flushed
	require.Nil(t, b.findFailure())
}

func TestFlush_FailsWhatItGivesUp(t *testing.T) {
	t.Parallel()
	for cause, giveUp := range map[undelivered.Cause]func(*bench){
		undelivered.Stalled: func(b *bench) {
			b.deliveries.Timeout = 50 * time.Millisecond
			<-b.flushInBackground()
		},
		undelivered.Interrupted: func(b *bench) {
			flushed := b.flushInBackground()
			b.awaitFlushOf("console")
			b.deliveries.GiveUp([]ownership.Key{b.hold.Term.Key})
			<-flushed
		},
	} {
		t.Run(string(cause), func(t *testing.T) {
			t.Parallel()
			url, conns := device(t)
			b := setup(t, url, nil)
			caller := b.dial()
			<-conns
			sendUntilFull(t, caller)
			giveUp(b)
			require.Equal(t, &undelivered.Failure{Provider: "console", Cause: cause}, b.findFailure())
		})
	}
}

func TestFlush_IgnoresAProviderThatHasReset(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	caller := b.dial()
	provider := <-conns
	sendUntilFull(t, caller)
	require.NoError(t, provider.SetLinger(0))
	provider.Close()
	<-b.flushInBackground()
	b.release()
	b.idle()
	require.Nil(t, b.findFailure())
}

func TestHangUp_ResetsAStreamThatHasNotArrived(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	b.restartWithTimeouts(forward.Provider{Name: "console", URL: url})
	caller := b.dial()
	provider := <-conns
	sendUntilFull(t, caller)
	caller.Close()
	b.release()

	require.Equal(t, effect.Unknown, b.only().State)
	require.Equal(t, &undelivered.Failure{Provider: "console", Cause: undelivered.StillSending}, b.findFailure())
	_, err := io.Copy(io.Discard, provider)
	require.ErrorIs(t, err, syscall.ECONNRESET)
}

func TestRefusal_FailsAJobThatHasSentData(t *testing.T) {
	t.Parallel()
	url, _ := device(t)
	b := setup(t, url, nil)
	b.address()
	b.publish(func(t *ownership.Term) { t.Settling = true })
	require.Eventually(t, func() bool { // on a machine that freezes, the data can come after the refusal
		if caller, err := net.Dial("tcp", b.address()); err == nil {
			defer caller.Close()
			_, _ = io.WriteString(caller, "reboot")
			_, _ = caller.Read(make([]byte, 1))
		}
		return b.findFailure() != nil
	}, patience, time.Millisecond)
	require.Equal(t, &undelivered.Failure{Provider: "console", Cause: undelivered.Refused}, b.findFailure())
}

package forward_test

import (
	"errors"
	"io"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// quickly is "far below a second", with room for a loaded machine.
const quickly = 900 * time.Millisecond

// TestFC65_AnIdleConsoleIsCutAtTheLoss, on both sides.
func TestFC65_AnIdleConsoleIsCutAtTheLoss(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	d := <-conns
	write(t, d, "login: ")
	require.Equal(t, "login: ", read(t, c, 7))
	elapsed := sidecartest.StartStopwatch(t)
	b.lose()
	_, err := c.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
	_, err = d.Read(make([]byte, 1))
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.Less(t, elapsed(), quickly)
	e := b.only()
	require.Equal(t, effect.Failed, e.State, "the holder had sent nothing")
	require.Equal(t, "not-sent: lost", e.Reason)
}

// TestFC102_NothingIsDeliveredAfterTheCut: megabytes lie in the kernels' buffers.
//
// Field case FC-102: A socket was closed at the deadline, and the kernel still delivered 2 MB (TCP).
// Here: Sockets to providers are reset when they are closed.
func TestFC102_NothingIsDeliveredAfterTheCut(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	image := strings.Repeat("x", 32<<20)
	go func() { _, _ = io.WriteString(c, image) }() // ends with the cut
	d := <-conns
	read(t, d, 64<<10) // it reads a little
	b.lose()
	b.idle()
	rest, err := io.Copy(io.Discard, d)
	require.ErrorIs(t, err, syscall.ECONNRESET, "reset, not closed in order")
	require.Less(t, rest, int64(len(image)-64<<10))
	require.Equal(t, effect.Unknown, b.only().State)
	require.Equal(t, effect.CauseConnection, b.only().UnknownCause)
}

// TestI5_FC21_TheDeadlineCutsWithoutTheKeeper: nobody publishes or cuts.
func TestI5_FC21_TheDeadlineCutsWithoutTheKeeper(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setupWithTimeouts(t, url)
	deadline := clock.System().Boot().Add(5 * time.Second) // the call must begin before
	b.publish(func(x *ownership.Term) { x.UncertainAt, x.Deadline = deadline, deadline })
	c := b.dial()
	write(t, c, "x")
	_, err := io.ReadAll(<-conns)
	require.ErrorIs(t, err, syscall.ECONNRESET)
	require.GreaterOrEqual(t, clock.System().Boot(), deadline)
	require.Equal(t, effect.Unknown, b.only().State)
}

// TestFC62_AnAnswerThatComesBeforeTheUploadEndsArrives: the device says no, and closes a
// connection on which it has not read everything.
func TestFC62_AnAnswerThatComesBeforeTheUploadEndsArrives(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	answer, image := strings.Repeat("no ", 20<<10), strings.Repeat("x", 32<<20)
	for range 20 {
		b := setupWithTimeouts(t, url)
		c := b.dial()
		written := make(chan error, 1)
		go func() {
			_, err := io.WriteString(c, image)
			written <- err
		}()
		d := <-conns
		read(t, d, 64<<10)
		write(t, d, answer)
		d.Close()
		require.Equal(t, answer, read(t, c, len(answer)))
		_, err := c.Read(make([]byte, 1))
		require.ErrorIs(t, errors.Join(err, <-written), syscall.ECONNRESET, "a clean end would look like a whole answer")
		require.Equal(t, effect.Unknown, b.only().State)
	}
}

// TestAReleaseEndsAnOpenConnectionInOrder: what the holder sent arrives, then
// the end of his half; the device has a moment to end its own.
func TestAReleaseEndsAnOpenConnectionInOrder(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	write(t, c, "COMMIT;")
	d := <-conns
	b.release()
	all, err := io.ReadAll(d)
	require.NoError(t, err)
	require.Equal(t, "COMMIT;", string(all))
	require.NoError(t, d.Close())
	require.Equal(t, effect.Succeeded, b.only().State)
}

// TestFC81_AConsoleThatDoesNotEndIsCutSoonAfterTheRelease.
func TestFC81_AConsoleThatDoesNotEndIsCutSoonAfterTheRelease(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setupWithTimeouts(t, url)
	c := b.dial()
	write(t, c, "top\n")
	d := <-conns
	read(t, d, 4)
	elapsed := sidecartest.StartStopwatch(t)
	b.release()
	b.idle()
	require.Less(t, elapsed(), quickly)
	_, err := io.ReadAll(d)
	require.NoError(t, err, "it had got the end of the caller's half before")
	_, err = d.Write([]byte("load 0.1\n"))
	if err == nil { // the first write after a reset can pass
		_, err = d.Write([]byte("load 0.1\n"))
	}
	require.Error(t, err)
	require.Equal(t, effect.Unknown, b.only().State)
}

// TestUncertainEndsNoConnection: it blocks new ones and kills nothing.
func TestUncertainEndsNoConnection(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	d := <-conns
	b.publish(func(x *ownership.Term) { x.State, x.Reason = ownership.Uncertain, ownership.AuthorityUnreachable })
	write(t, c, "still")
	b.turnedAway(b.address())
	require.Empty(t, conns)
	require.False(t, egress.HasUnreadData(d), "also without a grace, nothing leaves meanwhile")
	b.publish(func(*ownership.Term) {})
	require.Equal(t, "still", read(t, d, 5))
}

// TestServeReturnsWhenEveryConnectionHasItsOutcome.
func TestServeReturnsWhenEveryConnectionHasItsOutcome(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setupWithTimeouts(t, url)
	c := b.dial()
	write(t, c, "x")
	d := <-conns
	read(t, d, 1)
	b.stop()
	require.Equal(t, effect.Unknown, b.only().State)
	require.NoError(t, d.Close()) // not before
}

// TestFC62_AProviderThatEndsWithoutAnAnswerIsUnknown: the kernel ends the
// connections of a database that was killed in the middle of a commit cleanly.
func TestFC62_AProviderThatEndsWithoutAnAnswerIsUnknown(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		answer, after string // of the device to the first word; of the caller when the device has ended
		want          effect.State
	}{
		"no answer":                   {want: effect.Unknown},
		"an answer":                   {answer: "COMMIT", want: effect.Succeeded},
		"it ended its half, and read": {after: "the rest", want: effect.Succeeded},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			url, conns := device(t)
			b := setupWithTimeouts(t, url)
			c := b.dial()
			write(t, c, "COMMIT;")
			d := <-conns
			read(t, d, 7)
			write(t, d, tc.answer)
			require.NoError(t, d.CloseWrite())
			_, err := io.ReadAll(c)
			require.NoError(t, err)
			write(t, c, tc.after)
			require.NoError(t, c.Close())
			_, err = io.ReadAll(d)
			require.NoError(t, err)
			require.NoError(t, d.Close())
			require.Equal(t, tc.want, b.only().State)
		})
	}
}

// TestACallerWhoEndsWithTheProviderHasFinished: a session whose last word needs
// no response. Which end is seen first is chance.
func TestACallerWhoEndsWithTheProviderHasFinished(t *testing.T) {
	t.Parallel()
	url, conns := device(t)
	b := setup(t, url, nil)
	c := b.dial()
	write(t, c, "quit")
	d := <-conns
	read(t, d, 4)
	require.NoError(t, d.CloseWrite())
	require.NoError(t, c.Close())
	_, err := io.ReadAll(d)
	require.NoError(t, err)
	require.NoError(t, d.Close())
	require.Equal(t, effect.Succeeded, b.only().State)
}

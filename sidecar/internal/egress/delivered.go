package egress

import (
	"cmp"
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
)

// Pauses between polls of the kernel's send queue.
const (
	firstPollInterval = time.Millisecond
	maxPollInterval   = 50 * time.Millisecond
)

// WaitDelivered blocks until the provider's kernel has all data and the EOF. A provider that closed
// its half first may still be reading: after an earlier close, the rest would be sent after the
// hold, or be lost. It fails if the connection breaks or ctx ends. Otherwise it returns carried,
// the error of CopyDuplex.
func WaitDelivered(ctx context.Context, clk clock.Clock, provider syscall.Conn, carried error) error {
	if carried != nil && !errors.Is(carried, ErrClosedWithoutResponse) {
		return carried // it was cut
	}
	return cmp.Or(pollUntilDelivered(ctx, clk, provider), carried)
}

func pollUntilDelivered(ctx context.Context, clk clock.Clock, provider syscall.Conn) error {
	pauses := clock.NewBackoff(firstPollInterval, maxPollInterval, 0)
	for {
		left, err := unackedBytesOrError(provider)
		if err != nil || left == 0 {
			return err
		}
		_ = clock.Wait(ctx, clk, pauses.NextBackOff())
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
}

// unackedBytesOrError returns the number of bytes that the other end has not acknowledged, or an error if the
// connection broke. Reading the error removes it from the socket, so no one may use it afterwards.
func unackedBytesOrError(c syscall.Conn) (left int, err error) {
	broken, err := delivery.Ask(c, func(fd int) (int, error) { return unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR) })
	if broken != 0 {
		return 0, unix.Errno(broken)
	}
	if err != nil {
		return 0, err
	}
	return unackedBytes(c)
}

// unackedBytes leaves a pending error in the socket, so it suits one that is still in use. It
// returns 0 if the connection broke.
func unackedBytes(c syscall.Conn) (left int, err error) {
	return delivery.Ask(c, func(fd int) (int, error) { return unix.IoctlGetInt(fd, unix.TIOCOUTQ) })
}

// HasUnackedBytes reports whether the kernel may still send data of a connection. A closed one has none,
// because it was reset.
func HasUnackedBytes(c syscall.Conn) bool {
	left, err := unackedBytes(c)
	return left > 0 || err != nil && !errors.Is(err, net.ErrClosed)
}

// HasEnded reports whether both halves of a connection have ended. A unix socket tells a peer that has closed it
// from one that has only ended its half.
func HasEnded(c syscall.Conn) bool {
	events, err := pollHangUp(c)
	return errors.Is(err, net.ErrClosed) || events&unix.POLLHUP != 0
}

func pollHangUp(c syscall.Conn) (events int16, _ error) { return delivery.Poll(c, unix.POLLRDHUP) }

// HasUnreadData reports whether the kernel has data of a connection that this process has not read.
func HasUnreadData(c any) bool {
	socket, ok := c.(syscall.Conn)
	return ok && delivery.CountUnread(socket) > 0
}

// minResponseWait tells a client that has given up on a response from one that never wanted it.
const minResponseWait = 100 * time.Millisecond

// HasWaitedForResponse reports whether an HTTP client that has closed its TCP connection had waited before. It then
// knows that it has no response.
func HasWaitedForResponse(caller syscall.Conn) bool {
	silence, isKnown := delivery.MeasureSilenceBeforeClose(caller)
	return isKnown && silence >= minResponseWait
}

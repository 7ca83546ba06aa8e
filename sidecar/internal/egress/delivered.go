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
	broken, err := withSocketFD(c, func(fd int) (int, error) { return unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR) })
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
	return withSocketFD(c, func(fd int) (int, error) { return unix.IoctlGetInt(fd, unix.TIOCOUTQ) })
}

// HasUnackedBytes reports whether the kernel may still send data of a connection. A closed one has none,
// because it was reset.
func HasUnackedBytes(c syscall.Conn) bool {
	left, err := unackedBytes(c)
	return left > 0 || err != nil && !errors.Is(err, net.ErrClosed)
}

// HasPeerClosed reports whether the other end has closed its half, also if this process has not read up to there.
func HasPeerClosed(c syscall.Conn) bool {
	events, err := pollHangUp(c)
	return err == nil && events&unix.POLLRDHUP != 0
}

// HasEnded reports whether both halves of a connection have ended. A unix socket tells a peer that has closed it
// from one that has only ended its half.
func HasEnded(c syscall.Conn) bool {
	events, err := pollHangUp(c)
	return errors.Is(err, net.ErrClosed) || events&unix.POLLHUP != 0
}

func pollHangUp(c syscall.Conn) (events int, _ error) {
	return withSocketFD(c, func(fd int) (int, error) {
		polled := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		_, err := unix.Poll(polled, 0)
		return int(polled[0].Revents), err
	})
}

// HasUnreadData reports whether the kernel has data of a connection that this process has not read.
func HasUnreadData(c any) bool {
	socket, ok := c.(syscall.Conn)
	if !ok {
		return false
	}
	waiting, err := withSocketFD(socket, func(fd int) (int, error) { return unix.IoctlGetInt(fd, unix.TIOCINQ) })
	return err == nil && waiting > 0
}

func withSocketFD(c syscall.Conn, question func(fd int) (int, error)) (answer int, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	ctl := raw.Control(func(fd uintptr) { answer, err = question(int(fd)) })
	return answer, errors.Join(ctl, err)
}

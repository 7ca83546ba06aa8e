//go:build linux

package delivery

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
)

// This file asks the kernel about the queues of a socket. A closed socket has empty ones.

// Ask calls question with the descriptor of a socket.
func Ask[T any](c syscall.Conn, question func(fd int) (T, error)) (answer T, err error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return answer, err
	}
	ctl := raw.Control(func(fd uintptr) { answer, err = question(int(fd)) })
	return answer, errors.Join(ctl, err)
}

func countQueue(c syscall.Conn, queue uint) int64 {
	bytes, _ := Ask(c, func(fd int) (int, error) { return unix.IoctlGetInt(fd, queue) }) // 0 after an error
	return int64(bytes)
}

// CountUnread returns the bytes that the kernel has received, and this process has not read.
func CountUnread(c syscall.Conn) int64 { return countQueue(c, unix.TIOCINQ) }

// CountUnacked returns the bytes that the other end does not have yet. Over TCP the end of the stream counts as one.
// A unix socket counts its buffers, which are larger than their data.
func CountUnacked(c syscall.Conn) int64 { return countQueue(c, unix.TIOCOUTQ) }

// HasUnackedData is false if only the end of the stream is not acknowledged.
func HasUnackedData(c syscall.Conn) bool {
	unacked := CountUnacked(c)
	info, err := readTCPInfo(c)
	if err != nil {
		return unacked > 0
	}
	switch info.State {
	case unix.BPF_TCP_FIN_WAIT1, unix.BPF_TCP_CLOSING, unix.BPF_TCP_LAST_ACK:
		return unacked > 1
	}
	return unacked > 0
}

// AwaitAcked blocks until the other end has all data or takes no more, or until ctx ends.
func AwaitAcked(ctx context.Context, clk clock.Clock, c syscall.Conn) {
	pauses := clock.NewBackoff(firstPollInterval, maxPollInterval, 0)
	for HasUnackedData(c) && !isEndedByPeer(c) {
		if clock.Wait(ctx, clk, pauses.NextBackOff()) != nil {
			return
		}
	}
}

// IsEndAcked reports whether the other end of a TCP connection has acknowledged the end of the stream, and has not
// ended its own half.
func IsEndAcked(c syscall.Conn) bool {
	info, err := readTCPInfo(c)
	return err == nil && info.State == unix.BPF_TCP_FIN_WAIT2
}

// isEndedByPeer reports whether the other end takes no more bytes, because it has closed or reset the connection.
func isEndedByPeer(c syscall.Conn) bool {
	if info, err := readTCPInfo(c); err == nil {
		return info.State == unix.BPF_TCP_CLOSE
	}
	events, _ := Poll(c, 0) // none if this process has closed it
	return events&unix.POLLHUP != 0 && CountUnacked(c) == 0
}

// CountTaken returns Progress.Taken for a socket to which this many bytes were written.
func CountTaken(c syscall.Conn, written int64) int64 {
	if info, err := readTCPInfo(c); err == nil {
		return int64(info.Bytes_acked)
	}
	return written - CountUnacked(c)
}

// MeasureSilenceBeforeClose returns how long the other end has waited between its last data and its close, also if
// this process did not run then. It returns false for a unix socket.
func MeasureSilenceBeforeClose(c syscall.Conn) (_ time.Duration, isKnown bool) {
	info, err := readTCPInfo(c)
	if err != nil {
		return 0, false
	}
	milliseconds := int64(info.Last_data_recv) - int64(info.Last_ack_recv) // the segment that closes is an ACK too
	return time.Duration(milliseconds) * time.Millisecond, true
}

func readTCPInfo(c syscall.Conn) (*unix.TCPInfo, error) {
	return Ask(c, func(fd int) (*unix.TCPInfo, error) {
		return unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	})
}

// Poll returns the events of a socket at this moment, among those wanted and those that poll(2) always reports.
func Poll(c syscall.Conn, wanted int16) (events int16, _ error) {
	return Ask(c, func(fd int) (int16, error) { return PollDescriptor(fd, wanted) })
}

// PollDescriptor is Poll for a caller that has the descriptor.
func PollDescriptor(fd int, wanted int16) (events int16, _ error) {
	polled := []unix.PollFd{{Fd: int32(fd), Events: wanted}}
	for {
		_, err := unix.Poll(polled, 0)
		if !errors.Is(err, unix.EINTR) {
			return polled[0].Revents, err
		}
	}
}

// HasPeerClosed reports whether the other end has ended its half, also if data is unread.
func HasPeerClosed(c syscall.Conn) bool {
	events, _ := Poll(c, unix.POLLRDHUP) // none after an error
	return events&unix.POLLRDHUP != 0
}

// IsReadable reports whether a read or an accept would return at once. It leaves an error in the socket.
func IsReadable(c syscall.Conn) bool {
	events, _ := Poll(c, unix.POLLIN) // none after an error
	return events != 0
}

// maxSendQueue returns how far the kernel lets the send queue of a TCP socket grow. A new network namespace
// inherits that limit.
var maxSendQueue = sync.OnceValue(func() int64 {
	var least, initial int64
	most := int64(4 << 20)                                    // the kernel's default
	limits, _ := os.ReadFile("/proc/sys/net/ipv4/tcp_wmem")   // a sandbox may hide it
	_, _ = fmt.Sscan(string(limits), &least, &initial, &most) // which leaves the default
	return most + maxBufferedBytes                            // the last segment may exceed the limit
})

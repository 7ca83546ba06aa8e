package provider

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

type connection struct{}

// ConnContext is for an http.Server whose handlers ask for LastByte.
func ConnContext(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, connection{}, c)
}

// LastByte is when the machine got the last byte of a request, by its kernel: a
// process that was paused meanwhile has read it later. It is exact to some
// milliseconds.
func LastByte(request context.Context) (at time.Time, err error) {
	c, ok := request.Value(connection{}).(syscall.Conn)
	if !ok {
		return at, errors.New("last byte: the server has no ConnContext of ours")
	}
	raw, err := c.SyscallConn()
	if err != nil {
		return at, fmt.Errorf("last byte: %w", err)
	}
	var info *unix.TCPInfo
	asked := raw.Control(func(fd uintptr) {
		for took := time.Hour; took > time.Millisecond && err == nil; took = time.Since(at) { // else this process was paused just then
			at = time.Now()
			info, err = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		}
	})
	if asked != nil || err != nil {
		return at, fmt.Errorf("last byte: %w", errors.Join(asked, err))
	}
	return at.Add(-time.Duration(info.Last_data_recv) * time.Millisecond), nil
}

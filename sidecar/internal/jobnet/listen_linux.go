package jobnet

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"

	"golang.org/x/sys/unix"
)

// Namespace returns the inode of the network namespace of this process, or 0 without /proc. It asks for
// the calling thread, because a locked main thread can have left that of all others.
func Namespace() uint64 {
	var stat unix.Stat_t
	if unix.Stat("/proc/thread-self/ns/net", &stat) != nil {
		return 0
	}
	return stat.Ino
}

// descriptorConn is a connection that can pass descriptors.
type descriptorConn interface {
	net.Conn
	WriteMsgUnix(text, oob []byte, to *net.UnixAddr) (n, oobn int, err error)
}

// Listen returns when the sidecar listens on the address in the namespace of this process.
func Listen(ctx context.Context, dial func(context.Context) (net.Conn, error), r Request) error {
	c, err := dial(context.WithValue(ctx, extraDialKey{}, true))
	if err != nil {
		return err
	}
	defer c.Close()
	defer context.AfterFunc(ctx, func() { c.Close() })()
	local, ok := c.(descriptorConn)
	if !ok {
		return errors.New("the connection to the sidecar is no unix socket")
	}
	in := bufio.NewReader(c)
	if err := switchProtocol(c, in, Path, Protocol); err != nil {
		return err
	}
	if err := sendSockets(local, r); err != nil {
		return err
	}
	response, err := io.ReadAll(io.LimitReader(in, MaxMessage))
	switch {
	case string(response) == Accepted:
		return nil
	case err != nil:
		return err
	case len(response) == 0:
		return io.ErrUnexpectedEOF
	}
	return errors.New(string(response))
}

func sendSockets(c descriptorConn, r Request) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	tcp, err := NewTCPSocket(r.Address.Addr())
	if err != nil {
		return err
	}
	defer tcp.Close()
	diag, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return fmt.Errorf("make a netlink socket: %w", err)
	}
	defer unix.Close(diag)
	return WithFD(tcp, func(fd int) error {
		_, _, err := c.WriteMsgUnix(text, unix.UnixRights(fd, diag), nil)
		return err
	})
}

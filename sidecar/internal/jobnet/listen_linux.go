package jobnet

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"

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
	if err := switchProtocol(c, in); err != nil {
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

func switchProtocol(c net.Conn, in *bufio.Reader) error {
	const head = "POST " + Path + " HTTP/1.1\r\nHost: sidecar\r\nConnection: Upgrade\r\nUpgrade: " + Protocol + "\r\n\r\n"
	if _, err := io.WriteString(c, head); err != nil {
		return err
	}
	response, err := http.ReadResponse(in, nil)
	if err != nil {
		return err
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return fmt.Errorf("the sidecar responded with %s", response.Status)
	}
	return nil
}

func sendSockets(c descriptorConn, r Request) error {
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	tcp, err := newTCPSocket(r.Address)
	if err != nil {
		return err
	}
	defer unix.Close(tcp)
	diag, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return fmt.Errorf("make a netlink socket: %w", err)
	}
	defer unix.Close(diag)
	_, _, err = c.WriteMsgUnix(text, unix.UnixRights(tcp, diag), nil)
	return err
}

func newTCPSocket(at netip.AddrPort) (int, error) {
	family := unix.AF_INET6
	if at.Addr().Is4() {
		family = unix.AF_INET
	}
	fd, err := unix.Socket(family, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, unix.IPPROTO_TCP)
	if err != nil {
		return 0, fmt.Errorf("make a TCP socket: %w", err)
	}
	return fd, nil
}

// Bind binds a TCP socket as package net binds a listener.
func Bind(fd int, at netip.AddrPort) error {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return err
	}
	if at.Addr().Is4() {
		return unix.Bind(fd, &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())})
	}
	return unix.Bind(fd, &unix.SockaddrInet6{Addr: at.Addr().As16(), Port: int(at.Port())})
}

// IsUnused reports whether nothing listens on an address in the namespace of this process. It binds and
// does not listen, so a sidecar can still take the address. A connection would be an effect.
func IsUnused(at netip.AddrPort) bool {
	fd, err := newTCPSocket(at)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	err = Bind(fd, at)
	return err == nil || errors.Is(err, unix.EADDRNOTAVAIL)
}

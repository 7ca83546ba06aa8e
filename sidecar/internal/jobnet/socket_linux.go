package jobnet

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// ErrNoTCPSocket is returned for a descriptor of another kind.
var ErrNoTCPSocket = errors.New("the descriptor is no TCP socket")

// ErrSocketLost is for a message that has come without its descriptor.
var ErrSocketLost = errors.New("a socket of the run has not reached the sidecar. A relay such as socat passes no descriptors: " +
	"give the job the sidecar's own socket, as by a mount of its folder. If it has that, the sidecar has too many open files")

// Socket is an *os.File or a connection.
type Socket interface {
	io.Closer
	syscall.Conn
}

// WithFD calls f with the descriptor of a socket, whatever its deadlines are.
func WithFD(socket syscall.Conn, f func(fd int) error) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	if closed := raw.Control(func(fd uintptr) { err = f(int(fd)) }); closed != nil {
		return closed
	}
	return err
}

// ParseSocket returns the descriptor in the control message of a unix socket, or nil. The message must have
// room for only one.
func ParseSocket(oob []byte) *os.File {
	messages, _ := unix.ParseSocketControlMessage(oob) // none after an error
	if len(messages) == 0 {
		return nil
	}
	fds, _ := unix.ParseUnixRights(&messages[0])
	if len(fds) == 0 {
		return nil
	}
	return os.NewFile(uintptr(fds[0]), "socket")
}

// NewTCPSocket returns a socket that can connect to the address, or bind to it. It does not block.
func NewTCPSocket(address netip.Addr) (*os.File, error) {
	fd, err := unix.Socket(Family(address), unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_TCP)
	if err != nil {
		return nil, fmt.Errorf("make a TCP socket: %w", err)
	}
	return os.NewFile(uintptr(fd), "socket"), nil
}

// Family returns AF_INET or AF_INET6.
func Family(address netip.Addr) int {
	if address.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}

// ToSockaddr leaves out the zone.
func ToSockaddr(at netip.AddrPort) unix.Sockaddr {
	if at.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: at.Addr().As4(), Port: int(at.Port())}
	}
	return &unix.SockaddrInet6{Addr: at.Addr().As16(), Port: int(at.Port())}
}

// IsTCPSocket also accepts one that is not connected.
func IsTCPSocket(fd int) bool {
	return IsSocketOf(fd, unix.AF_INET, unix.IPPROTO_TCP) || IsSocketOf(fd, unix.AF_INET6, unix.IPPROTO_TCP)
}

// CheckTCPSocket returns ErrNoTCPSocket for any other file.
func CheckTCPSocket(socket *os.File) error {
	return WithFD(socket, func(fd int) error {
		if !IsTCPSocket(fd) {
			return ErrNoTCPSocket
		}
		return nil
	})
}

// CheckUDPSocket fails unless a file is a UDP socket that can send to the address. The file may be nil.
func CheckUDPSocket(socket *os.File, to netip.Addr) error {
	if socket == nil {
		return ErrSocketLost
	}
	return WithFD(socket, func(fd int) error {
		if !IsSocketOf(fd, Family(to), unix.IPPROTO_UDP) {
			return errors.New("the descriptor is no UDP socket of that family")
		}
		return nil
	})
}

// IsSocketOf is false for a descriptor that is no socket.
func IsSocketOf(fd, family, protocol int) bool {
	gotFamily, familyErr := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_DOMAIN)
	gotProtocol, protocolErr := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL)
	if familyErr != nil || protocolErr != nil {
		return false
	}
	return gotFamily == family && gotProtocol == protocol
}

// Bind binds a TCP socket as package net binds a listener.
func Bind(fd int, at netip.AddrPort) error {
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1); err != nil {
		return err
	}
	return unix.Bind(fd, ToSockaddr(at))
}

// Connect connects a TCP socket that does not block. Its errors are like those of net.Dialer. It succeeds if
// the peer has sent something, even if that has reset the connection since.
func Connect(ctx context.Context, socket *os.File, to netip.AddrPort) error {
	err := WithFD(socket, func(fd int) error { return unix.Connect(fd, ToSockaddr(to)) })
	if errors.Is(err, unix.EINPROGRESS) {
		err = awaitHandshake(ctx, socket)
	}
	if err != nil {
		return &net.OpError{Op: "dial", Net: "tcp", Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return nil
}

func awaitHandshake(ctx context.Context, socket *os.File) error {
	raw, err := socket.SyscallConn()
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Unix(1, 0)) })() // it may be closed
	interrupted := raw.Write(func(fd uintptr) (isDone bool) {
		err = checkHandshake(int(fd))
		return !errors.Is(err, unix.EINPROGRESS)
	})
	if interrupted != nil {
		return cmp.Or(ctx.Err(), interrupted)
	}
	return err
}

// checkHandshake leaves data, and a reset after them, to the reader. A further connect(2) would drop both.
func checkHandshake(fd int) error {
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	switch {
	case err != nil:
		return err
	case info.State == unix.BPF_TCP_SYN_SENT || info.State == unix.BPF_TCP_SYN_RECV:
		return unix.EINPROGRESS
	case info.State != unix.BPF_TCP_CLOSE || info.Bytes_received > 0:
		return nil
	}
	code, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_ERROR)
	return cmp.Or(err, error(unix.Errno(code)))
}

// ToConn closes the file, and returns its connection.
func ToConn[C net.Conn](socket *os.File) (conn C, _ error) {
	defer socket.Close()
	c, err := net.FileConn(socket)
	if err != nil {
		return conn, err
	}
	conn, ok := c.(C)
	if !ok {
		c.Close()
		return conn, fmt.Errorf("the descriptor is a %T, and no %T", c, conn)
	}
	return conn, nil
}

// IsUnused reports whether nothing listens on an address in the namespace of a new socket. It binds that and
// does not listen, so a sidecar can still take the address. A connection would be an effect.
func IsUnused(socket *os.File, at netip.AddrPort) bool {
	err := WithFD(socket, func(fd int) error { return Bind(fd, at) })
	return err == nil || errors.Is(err, unix.EADDRNOTAVAIL)
}

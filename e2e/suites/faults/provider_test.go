package faults_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// provider serves one cell of the matrix: it counts the requests that reach it,
// and breaks as the fault says.
type provider struct {
	fault    fault
	speaks   protocol
	address  string
	receipts atomic.Int64
	read     chan struct{} // it has read what it reads of a request
	goOn     chan struct{} // closed: the event has happened
}

// protocol is how a provider of a form reads and answers.
type protocol struct {
	receive func(c io.ReadWriter, much part) error
	answer  string
	// isRequest reports whether a connection has brought a request; nil: when receive
	// could read a whole one.
	isRequest func(read []byte) bool
	// hear reads what clients write once an answer has begun; nil: nothing. Unread
	// it would make a reset of an end in order, and a reset that meets it is
	// reported by chance to the client's reader or to its writer.
	hear func(c io.Reader) error
}

func (p protocol) hasRequest(read []byte) bool {
	if p.isRequest != nil {
		return p.isRequest(read)
	}
	return p.receive(bytes.NewBuffer(bytes.Clone(read)), whole) == nil
}

func startProvider(t *testing.T, network string, speaks protocol, f fault) *provider {
	t.Helper()
	address := "127.0.0.1:0"
	if network == "unix" {
		address = filepath.Join(shortdir.New(t), "s")
	}
	p := &provider{fault: f, speaks: speaks, address: address, read: make(chan struct{}, 16), goOn: make(chan struct{})}
	if f.absent {
		if network == "tcp" {
			p.address = reserveClosedPort(t)
		}
		return p
	}
	l, err := net.Listen(network, address)
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	p.address = l.Addr().String()
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go p.handleConnection(c)
		}
	}()
	return p
}

// reserveClosedPort returns a port where nobody listens, and nobody else can.
func reserveClosedPort(t *testing.T) (address string) {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	t.Cleanup(func() { unix.Close(fd) })
	require.NoError(t, unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	at, err := unix.Getsockname(fd)
	require.NoError(t, err)
	return fmt.Sprintf("127.0.0.1:%d", at.(*unix.SockaddrInet4).Port)
}

// handleConnection serves one connection.
func (p *provider) handleConnection(c net.Conn) {
	defer c.Close()
	if !p.waitForRequest(c) {
		return
	}
	p.receipts.Add(1)
	if p.fault.reads != none && p.speaks.receive(c, p.fault.reads) != nil {
		return
	}
	p.read <- struct{}{}
	if p.fault.event != nothing {
		<-p.goOn
	}
	if _, err := io.WriteString(c, p.fault.answers.prefixOf(p.speaks.answer)); err != nil {
		return // nobody is there any more
	}
	if p.fault.answers != none && p.speaks.hear != nil && p.speaks.hear(c) != nil {
		return
	}
	if tcp, ok := c.(*net.TCPConn); ok && p.fault.resets {
		_ = tcp.SetLinger(0) // a closed socket needs none
	}
}

// waitForRequest waits until a whole request is there, and leaves it unread: no cell
// depends on how much of it was under way when the fault came. A connection that
// ends without one brought none.
func (p *provider) waitForRequest(c net.Conn) bool {
	raw, err := c.(syscall.Conn).SyscallConn()
	if err != nil {
		return false
	}
	there, buffer := false, make([]byte, 64<<10)
	waited := raw.Read(func(fd uintptr) bool {
		n, _, err := unix.Recvfrom(int(fd), buffer, unix.MSG_PEEK)
		there = p.speaks.hasRequest(buffer[:max(n, 0)])
		return there || n == 0 || err != nil && !errors.Is(err, unix.EAGAIN)
	})
	return waited == nil && there
}

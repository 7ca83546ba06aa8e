package joblisten

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

const (
	// noUser is an id that no process has.
	noUser = math.MaxUint32
	// acceptPause is between two attempts when this process has no descriptor left.
	acceptPause = 50 * time.Millisecond
)

var (
	// ErrNoListener is returned for an address on which the sidecar does not listen.
	ErrNoListener = errors.New("the sidecar does not listen there")
	// ErrWrongSocket is returned for a descriptor of another kind.
	ErrWrongSocket = errors.New("the descriptors must be a TCP socket and one for sock_diag")

	errNoOwners = errors.New("the kernel does not name the users of sockets; it needs the module tcp_diag")
)

// Offer is what a job has passed. The caller closes the descriptors.
type Offer struct {
	Address   netip.AddrPort
	Namespace uint64 // as the job names it
	UID       uint32 // of the job, as the kernel names it to the sidecar
	TCP, Diag int
}

// socketKey tells the sockets of one address apart. A socket keeps its namespace alive, so no other
// namespace gets that number.
type socketKey struct {
	namespace uint64
	uid       uint32
}

// jobSocket listens in the namespace of a job.
type jobSocket struct {
	tcp      *delivery.Listener
	diag     jobnet.DiagSocket
	uid      uint32 // of the job
	innerUID uint32 // the same user as diag names it, which differs in a user namespace
	offers   int    // that have not been withdrawn; guarded by the listener
}

// Add listens on the offered socket until withdraw is called. If the user has one with that address in the
// namespace already, the offer shares it.
func (all *Listeners) Add(o Offer) (withdraw func(), _ error) {
	l := all.find(o.Address)
	if l == nil {
		return nil, ErrNoListener
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed {
		return nil, ErrNoListener
	}
	key := socketKey{o.Namespace, o.UID}
	s := l.sockets[key]
	if s == nil {
		var err error
		if s, err = openJobSocket(o); err != nil {
			return nil, err
		}
		l.sockets[key] = s
		go l.acceptLoop(s)
	}
	s.offers++
	return sync.OnceFunc(func() { l.withdraw(key, s) }), nil
}

func (l *listener) withdraw(key socketKey, s *jobSocket) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s.offers--
	if s.offers == 0 {
		delete(l.sockets, key)
		s.tcp.Close()
	}
}

func openJobSocket(o Offer) (*jobSocket, error) {
	if !jobnet.IsTCPSocket(o.TCP) || !jobnet.IsSocketOf(o.Diag, unix.AF_NETLINK, unix.NETLINK_SOCK_DIAG) {
		return nil, ErrWrongSocket
	}
	tcp, err := listenOn(o.TCP, o.Address)
	if err != nil {
		return nil, err
	}
	diag, err := unix.FcntlInt(uintptr(o.Diag), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		tcp.Close()
		return nil, err
	}
	s := &jobSocket{tcp: delivery.NewListener(tcp), diag: jobnet.DiagSocket(diag), uid: o.UID}
	owner, ok := s.diag.FindOwner(tcp.Addr().(*net.TCPAddr), &net.TCPAddr{})
	if !ok {
		tcp.Close()
		unix.Close(diag)
		return nil, errNoOwners
	}
	s.innerUID = owner.UID
	return s, nil
}

func listenOn(fd int, at netip.AddrPort) (*net.TCPListener, error) {
	if err := jobnet.Bind(fd, at); err != nil {
		return nil, fmt.Errorf("bind: %w", err)
	}
	if err := unix.Listen(fd, unix.SOMAXCONN); err != nil {
		return nil, fmt.Errorf("listen: %w", err)
	}
	copied, err := unix.FcntlInt(uintptr(fd), unix.F_DUPFD_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	file := os.NewFile(uintptr(copied), "socket")
	defer file.Close()
	l, err := net.FileListener(file)
	if err != nil {
		return nil, err
	}
	return l.(*net.TCPListener), nil
}

// acceptLoop runs until the socket is closed. Only it uses diag.
func (l *listener) acceptLoop(s *jobSocket) {
	defer unix.Close(int(s.diag))
	for {
		c, err := s.tcp.Accept()
		switch {
		case err == nil:
			l.enqueue(s.identifyCaller(c.(*net.TCPConn)))
		case errors.Is(err, net.ErrClosed):
			return
		default:
			<-l.all.clock.NewTimer(acceptPause).C()
		}
	}
}

// identifyCaller never names another user than the job's, because the job has chosen diag and its user namespace.
func (s *jobSocket) identifyCaller(c *net.TCPConn) jobConn {
	from := c.RemoteAddr().(*net.TCPAddr)
	caller := egress.IdentifiedAddr{TCPAddr: from, UID: noUser}
	owner, ok := s.diag.FindOwner(from, c.LocalAddr().(*net.TCPAddr))
	caller.IsUnknown = !ok
	if ok && (owner.UID == s.innerUID || owner.UID == 0) {
		caller.UID = s.uid
	}
	return jobConn{c, caller}
}

// jobConn is a connection from the namespace of a job.
type jobConn struct {
	*net.TCPConn
	caller egress.IdentifiedAddr
}

func (c jobConn) RemoteAddr() net.Addr { return c.caller }

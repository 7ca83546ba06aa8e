//go:build linux

package confine

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
)

// admitTimeout bounds a handshake with the job. Its kernel responds at once, unless a packet is lost.
const admitTimeout = 5 * time.Second

// handshaker ends the handshakes that the filters hold. Its fields are set before the job starts.
type handshaker struct {
	rawIPv4, rawIPv6 *os.File // in the namespace of the job; rawIPv6 may be nil
	inJob, inGateway socketSource
}

// offerRawSockets runs in the namespace of the job.
func offerRawSockets(run runConn, mode control.Mode) error {
	socket, err := openRawSocket(unix.AF_INET6, mode)
	if err == nil {
		err = run.pass(rawIPv6Request, socket)
	}
	if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) { // the kernel may lack IPv6
		return err
	}
	socket, err = openRawSocket(unix.AF_INET, mode)
	if err != nil {
		return err
	}
	return run.pass(rawIPv4Request, socket)
}

// openRawSocket returns one that sends whole IP packets, and receives none (raw(7)).
func openRawSocket(family int, mode control.Mode) (*os.File, error) {
	fd, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_RAW)
	if err != nil {
		return nil, fmt.Errorf("open raw socket: %w", err)
	}
	if mode == control.Fenced {
		err = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_MARK, ownMark)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("mark a raw socket: %w", err)
	}
	return os.NewFile(uintptr(fd), "raw"), nil
}

// refuse makes the job's connect fail with ECONNREFUSED.
func (h *handshaker) refuse(a attempt) { h.send(a.from.Addr(), buildReset(a.flow, a.sequence)) }

// reportUnreachable makes it fail with EHOSTUNREACH or ENETUNREACH.
func (h *handshaker) reportUnreachable(a attempt, why unreachable) {
	h.send(a.from.Addr(), buildUnreachable(a.flow, unix.IPPROTO_TCP, a.sequence, why))
}

// rejectDatagram tells the sender of a UDP packet that it has not arrived.
func (h *handshaker) rejectDatagram(sent flow, why unreachable) {
	h.send(sent.from.Addr(), buildUnreachable(sent, unix.IPPROTO_UDP, 0, why))
}

// send ignores a failure. The job then sends its packet again, as after any loss.
func (h *handshaker) send(to netip.Addr, packet []byte) {
	socket := h.rawIPv6
	if to.Is4() {
		socket = h.rawIPv4
	}
	_ = jobnet.WithFD(socket, func(fd int) error {
		return unix.Sendto(fd, packet, 0, jobnet.ToSockaddr(netip.AddrPortFrom(to, 0)))
	})
}

// admit completes the handshake, and returns the other end of the job's connection. That is a socket with the
// address that the job has dialled, which dials the job in turn: a simultaneous open (RFC 9293, 3.5). A
// listener would also accept the job's other connections to that port. It fails with ECONNREFUSED if the job
// has given up.
func (h *handshaker) admit(ctx context.Context, a attempt) (*os.File, error) {
	source := &h.inGateway
	if a.isOnLoopback {
		source = &h.inJob
	}
	socket, err := source.newSocket(jobnet.Family(a.to.Addr()))
	if err != nil {
		return nil, err
	}
	err = jobnet.WithFD(socket, func(fd int) error {
		return errors.Join(
			unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}), // a clean end would look like a response
			bindForeign(fd, a.to),
		)
	})
	if err == nil {
		ctx, cancel := context.WithTimeout(ctx, admitTimeout)
		defer cancel()
		err = jobnet.Connect(ctx, socket, a.from)
	}
	if err != nil {
		socket.Close()
		return nil, err
	}
	return socket, nil
}

// admitConn is admit for a connection that the run serves itself.
func (h *handshaker) admitConn(ctx context.Context, a attempt) (*net.TCPConn, error) {
	socket, err := h.admit(ctx, a)
	if err != nil {
		return nil, err
	}
	return jobnet.ToConn[*net.TCPConn](socket)
}

func (h *handshaker) close() {
	h.rawIPv4.Close()
	h.rawIPv6.Close()
}

var (
	// errSupervisorEnded says that the job has ended, or is about to.
	errSupervisorEnded = errors.New("the supervisor of the job has ended")
	errNoGateway       = errors.New("the job has no gateway")
)

// socketsAtOnce saves most connections the round trip to the supervisor.
const socketsAtOnce = 8

// socketSource asks the job's supervisor for TCP sockets of one namespace. Package runsupervisor has the protocol.
type socketSource struct {
	mu         sync.Mutex // held from a request to its response
	supervisor control.Conn
	spare      map[int][]*os.File // by family; they were never used
}

// setSupervisor takes over the file. The end of ctx ends the wait for a supervisor that is paused.
func (s *socketSource) setSupervisor(ctx context.Context, file *os.File) error {
	c, err := jobnet.ToConn[*net.UnixConn](file)
	if err != nil {
		return err
	}
	s.supervisor.UnixConn = c
	s.spare = map[int][]*os.File{}
	context.AfterFunc(ctx, s.close)
	return nil
}

func (s *socketSource) close() {
	s.supervisor.Close() // first, because a request holds the lock
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, sockets := range s.spare {
		for _, socket := range sockets {
			socket.Close()
		}
	}
	clear(s.spare)
}

func (s *socketSource) newSocket(family int) (*os.File, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.spare[family]) == 0 {
		if err := s.addSpareLocked(family); err != nil {
			return nil, err
		}
	}
	socket := s.spare[family][0]
	s.spare[family] = s.spare[family][1:]
	return socket, nil
}

// addSpareLocked adds at least one socket, or fails.
func (s *socketSource) addSpareLocked(family int) (err error) {
	for range socketsAtOnce {
		if err := s.sendLocked(string(rune(family))); err != nil {
			return err
		}
	}
	var errno unix.Errno
	for range socketsAtOnce {
		var socket *os.File
		errno, socket, err = s.receiveLocked()
		if err != nil {
			return err
		}
		if socket != nil {
			s.spare[family] = append(s.spare[family], socket)
		}
	}
	if len(s.spare[family]) == 0 {
		return fmt.Errorf("make a socket: %w", cmp.Or(errno, unix.EMFILE))
	}
	return nil
}

// coverFile is that of mounter for a job that has started.
func (s *socketSource) coverFile(path, source string) error {
	return s.changeMount(runsupervisor.MountRequest{Source: source, Path: path}.Encode())
}

func (s *socketSource) uncoverFile(path string) error {
	return s.changeMount(runsupervisor.UnmountRequest{Path: path}.Encode())
}

func (s *socketSource) changeMount(request string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.sendLocked(request); err != nil {
		return err
	}
	errno, _, err := s.receiveLocked()
	if err == nil && errno != 0 {
		return errno
	}
	return err
}

func (s *socketSource) sendLocked(request string) error {
	if s.supervisor.UnixConn == nil {
		return errNoGateway
	}
	if err := s.supervisor.Send(request, nil); err != nil {
		return errSupervisorEnded
	}
	return nil
}

func (s *socketSource) receiveLocked() (unix.Errno, *os.File, error) {
	response, socket, err := s.supervisor.Receive()
	if err != nil || response == "" {
		return 0, nil, errSupervisorEnded
	}
	return unix.Errno(response[0]), socket, nil
}

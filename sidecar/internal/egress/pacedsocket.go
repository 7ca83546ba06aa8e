package egress

import (
	"math"
	"net"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
)

const (
	// The kernel takes only about two congestion windows beyond what it has sent, so a slow link soon has all. With less,
	// an upload to a distant provider gets slower.
	unsentWindows  = 2
	minUnsentLimit = 16 << 10
	// minRoomPause is the first pause between two looks at a full window. The kernel reports no change of it.
	minRoomPause = 50 * time.Microsecond
	// roomPauseShare makes each later pause that part of the wait so far, which bounds what the polls cost in speed.
	roomPauseShare = 16
	// probeAfter is the wait after which keep-alives ask for the window, because its update may have been lost. The
	// kernel itself asks only while it has data to send.
	probeAfter = 100 * time.Millisecond
	// maxProbes is the most that Linux allows. They last for some minutes.
	maxProbes     = 127
	probeInterval = 3 * time.Second
)

// PacedSocket is a TCP socket to a provider. Between BeginWrite and EndWrite of its guard, it gives the kernel no byte for
// which the provider has no room. So the kernel has nothing left to send soon after an outage has begun, and the connection
// of a slow or stalled provider may outlast that (DESIGN 4.9).
type PacedSocket struct {
	*net.TCPConn
	guard atomic.Pointer[GuardedConn] // nil outside a guarded write

	// Only the one writer uses these.
	room          int // the provider takes at least that many bytes more
	hasSeenWindow bool
	unsentLimit   int
}

// Pace returns a PacedSocket for a TCP connection, and any other one as it is.
func Pace(c net.Conn) net.Conn {
	tcp, isTCP := c.(*net.TCPConn)
	if !isTCP {
		return c
	}
	return &PacedSocket{TCPConn: tcp}
}

// Write may return a *gate.Refusal.
func (s *PacedSocket) Write(b []byte) (written int, _ error) {
	for written < len(b) {
		size, err := s.awaitRoom(len(b) - written)
		if err != nil {
			return written, err
		}
		n, err := s.TCPConn.Write(b[written:][:size])
		written += n
		s.room -= n
		if err != nil {
			return written, err
		}
	}
	return written, nil
}

// CloseWrite waits too, because the end of a stream takes the room of one byte.
func (s *PacedSocket) CloseWrite() error {
	if _, err := s.awaitRoom(1); err != nil {
		return err
	}
	return s.TCPConn.CloseWrite()
}

// awaitRoom returns how many of the wanted bytes may be written. While it waits, no write is under way for the guard.
// So it takes the steps of a new write afterwards.
func (s *PacedSocket) awaitRoom(wanted int) (int, error) {
	guard := s.guard.Load()
	if guard == nil || s.room >= wanted {
		return wanted, nil
	}
	if err := s.measureRoom(); err != nil || s.room > 0 {
		return min(s.room, wanted), err
	}
	guard.EndWrite()
	if err := s.pollForRoom(guard); err != nil {
		return 0, err
	}
	if err := guard.AwaitCertainty(); err != nil {
		return 0, err
	}
	guard.BeginWrite(s)
	if refused := guard.permit.CheckRunning(); refused != nil {
		return 0, refused
	}
	return min(s.room, wanted), nil
}

func (s *PacedSocket) pollForRoom(guard *GuardedConn) error {
	began := guard.guard.Clock.Boot()
	isProbing := false
	for s.room <= 0 {
		waited := guard.guard.Clock.Boot().Sub(began)
		if waited >= probeAfter && !isProbing {
			isProbing = true
			defer s.beginProbes()()
		}
		pause := min(max(waited/roomPauseShare, minRoomPause), maxPollInterval)
		if clock.Wait(guard.ctx, guard.guard.Clock, pause) != nil || guard.hasEnded() {
			return net.ErrClosed
		}
		if err := s.measureRoom(); err != nil {
			return err
		}
	}
	return nil
}

// beginProbes ignores errors, because a closed socket fails in the write.
func (s *PacedSocket) beginProbes() (end func()) {
	_ = s.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true, Idle: time.Second, Interval: probeInterval, Count: maxProbes})
	return func() { _ = s.SetKeepAliveConfig(net.KeepAliveConfig{Enable: true}) }
}

// measureRoom fails as a write does after Close, or after the write deadline.
func (s *PacedSocket) measureRoom() error {
	raw, err := s.SyscallConn()
	if err != nil {
		return err
	}
	return raw.Write(func(fd uintptr) bool {
		// In this order, an acknowledgement in between makes the room look smaller, and never larger.
		unacked, _ := unix.IoctlGetInt(int(fd), unix.TIOCOUTQ) // it fails only for a listener
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		isBroken := err != nil || info.State == unix.BPF_TCP_CLOSE
		s.hasSeenWindow = s.hasSeenWindow || !isBroken && info.Snd_wnd > 0 // Linux shows it since 5.4
		s.room = math.MaxInt32
		if !isBroken {
			s.limitUnsent(int(fd), max(unsentWindows*int(info.Snd_cwnd)*int(info.Snd_mss), minUnsentLimit))
		}
		if s.hasSeenWindow && !isBroken {
			s.room = int(info.Snd_wnd) - unacked
		}
		return true
	})
}

func (s *PacedSocket) limitUnsent(fd, bytes int) {
	if bytes != s.unsentLimit {
		s.unsentLimit = bytes
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) // each TCP socket has it
	}
}

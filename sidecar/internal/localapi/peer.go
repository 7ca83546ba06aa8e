package localapi

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// Peer is the calling process, as the kernel identifies it.
type Peer struct {
	PID       int
	UID       uint32
	StartTime uint64 // of the process, read when it connected; 0: it was gone
	Name      string // of its program, read when it connected
}

type peerKey struct{}

// withPeerCredentials notes the peer of a fresh connection.
func withPeerCredentials(ctx context.Context, c net.Conn) context.Context {
	u, ok := c.(epipeIgnoringConn)
	if !ok {
		return ctx
	}
	raw, err := u.SyscallConn()
	if err != nil {
		return ctx
	}
	var p Peer
	ctl := raw.Control(func(fd uintptr) { p, err = readPeer(int(fd)) })
	if ctl != nil || err != nil {
		return ctx
	}
	return context.WithValue(ctx, peerKey{}, p)
}

// soPeerPidfd is SO_PEERPIDFD (Linux 6.5), which the kernel answers with a
// descriptor of exactly the process that connected.
const soPeerPidfd = 77

// readPeer asks the kernel for the process that connected. With a pidfd it also detects a pid that
// was reused in the meantime.
func readPeer(fd int) (Peer, error) {
	cred, err := unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
	if err != nil {
		return Peer{}, fmt.Errorf("read peer credentials: %w", err)
	}
	p := Peer{PID: int(cred.Pid), UID: cred.Uid, Name: processName(int(cred.Pid))}
	started, err := StartTime(p.PID)
	if err != nil {
		return p, nil // the process is gone: its user is still known
	}
	pidfd, err := unix.GetsockoptInt(fd, unix.SOL_SOCKET, soPeerPidfd)
	switch {
	case errors.Is(err, unix.ENOPROTOOPT): // an older kernel
	case err != nil:
		return p, nil // gone
	default:
		defer unix.Close(pidfd)
		if hasExited(pidfd) {
			return p, nil
		}
	}
	p.StartTime = started
	return p, nil
}

func processName(pid int) string {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid))
	if err != nil || len(text) < 2 {
		return "process"
	}
	return string(text[:len(text)-1])
}

func hasExited(pidfd int) bool {
	n, err := unix.Poll([]unix.PollFd{{Fd: int32(pidfd), Events: unix.POLLIN}}, 0)
	return err != nil || n > 0
}

// errNoPeer says that the kernel did not name the caller.
var errNoPeer = errors.New("the caller has no peer credentials")

func peerFromContext(ctx context.Context) (Peer, error) {
	p, ok := ctx.Value(peerKey{}).(Peer)
	if !ok {
		return Peer{}, errNoPeer
	}
	return p, nil
}

// canUseHoldOf reports whether the peer may act on a hold of this user.
func (p Peer) canUseHoldOf(uid uint32) bool { return p.UID == uid }

// canSeeHoldOf reports whether the peer may know of a hold of this user.
func (p Peer) canSeeHoldOf(uid uint32) bool { return p.UID == uid || p.UID == 0 }

// StartTime reads a process' start time, in clock ticks since boot; with the
// pid it names a process for good.
func StartTime(pid int) (uint64, error) { return readProcStatField(pid, 22) }

// readProcStatField reads a number from /proc/pid/stat, by its place in proc(5).
func readProcStatField(pid, field int) (uint64, error) {
	text, err := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	if err != nil {
		return 0, fmt.Errorf("process %d: %w", pid, err)
	}
	// The second field is the name in parentheses and may hold anything.
	_, after, ok := strings.Cut(string(text[strings.LastIndexByte(string(text), ')')+1:]), " ")
	fields := strings.Fields(after) // from the third on
	if !ok || len(fields) <= field-3 {
		return 0, fmt.Errorf("process %d: unreadable stat", pid)
	}
	return strconv.ParseUint(fields[field-3], 10, 64)
}

// isSelfOrDescendantOf reports whether the peer is the process of a binding, or was started by it
// or by what that has started.
func (p Peer) isSelfOrDescendantOf(b node.Binding) bool {
	return Alive(b.PID, b.StartTime) && slices.Contains(p.listAncestry(), node.Binding{PID: b.PID, StartTime: b.StartTime})
}

// Alive reports whether exactly this process still runs; a zombie does not.
func Alive(pid int, startTime uint64) bool {
	started, err := StartTime(pid)
	if err != nil || started != startTime {
		return false
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return false
	}
	defer unix.Close(fd)
	return !hasExited(fd)
}

// awaitExit returns when the process has ended, or with ctx's error.
func awaitExit(ctx context.Context, pid int, startTime uint64) error {
	if pid == os.Getpid() && Alive(pid, startTime) { // no process sees its own end
		<-ctx.Done()
		return ctx.Err()
	}
	fd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return nil // it is gone already
	}
	if err := unix.SetNonblock(fd, true); err != nil {
		unix.Close(fd)
		return fmt.Errorf("watch process %d: %w", pid, err)
	}
	f := os.NewFile(uintptr(fd), "pidfd")
	defer f.Close()
	if started, err := StartTime(pid); err != nil || started != startTime {
		return nil // the pid was reused
	}
	defer context.AfterFunc(ctx, func() { f.Close() })()
	raw, err := f.SyscallConn()
	if err != nil {
		return fmt.Errorf("watch process %d: %w", pid, err)
	}
	err = raw.Read(func(fd uintptr) bool {
		fds := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}
		n, err := unix.Poll(fds, 0)
		return err == nil && n > 0
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return err
}

package leader

import (
	"errors"
	"fmt"
	"net"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// process identifies a process until the machine reboots. The pid is that of the sidecar's namespace.
type process struct {
	pid       int
	startTime uint64
	uid       uint32
}

// isAlive is also true if the kernel cannot tell.
func (p process) isAlive() bool { return observe.MayRun(p.pid, p.startTime) }

var errProcessNotVisible = errors.New("the sidecar cannot see the calling process, so it cannot tell a leader from a former one: " +
	"run both with one user and group, and in a pod set shareProcessNamespace: true")

// caller is the other end of one connection. All requests of a connection come from one process,
// however many streams it has.
type caller struct {
	conn        *net.TCPConn
	intercepted string // the provider in whose name the sidecar terminates TLS; empty: none

	mu    sync.Mutex
	found process
}

// findProcess returns the process that has the caller's socket open. It tries the pid likely first.
func (c *caller) findProcess(likely int) (process, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.found != (process{}) {
		return c.found, nil
	}
	socket, err := egress.CallerSocket(c.conn)
	if err == nil {
		err = checkConnected(c.conn)
	}
	if err != nil {
		return process{}, fmt.Errorf("find the calling process: %w", err)
	}
	p, ok := findSocketHolder(socket, []int{likely})
	if !ok {
		pids, _ := observe.ListPIDs() // without them no process is found
		p, ok = findSocketHolder(socket, pids)
	}
	if !ok {
		return process{}, errProcessNotVisible
	}
	c.found = p
	return p, nil
}

// checkConnected fails after a reset. The socket with the caller's port may then be a new one, of
// another process.
func checkConnected(c *net.TCPConn) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	control := raw.Control(func(fd uintptr) { _, err = unix.Getpeername(int(fd)) })
	return errors.Join(control, err)
}

// findSocketHolder returns the oldest process with the socket: between fork and exec a child has it too.
func findSocketHolder(socket egress.SocketOwner, pids []int) (oldest process, found bool) {
	for _, pid := range pids {
		candidate, err := observe.Identify(pid)
		couldBeOldest := !found || candidate.StartTime < oldest.startTime
		if err != nil || !couldBeOldest || !observe.HasSocket(pid, socket.Inode) {
			continue
		}
		if candidate.State() == observe.Alive { // else the pid may have been reused
			oldest, found = process{pid: pid, startTime: candidate.StartTime, uid: socket.UID}, true
		}
	}
	return oldest, found
}

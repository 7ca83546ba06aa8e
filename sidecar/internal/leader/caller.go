package leader

import (
	"cmp"
	"net"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// caller is the other end of one connection.
type caller struct {
	conn        *net.TCPConn
	intercepted string      // the provider in whose name the sidecar terminates TLS; empty: none
	openedUnder *leadership // that was elected when the connection was accepted; nil: none

	mu        sync.Mutex
	admitted  *leadership // under which it has been found to write; nil: none
	candidate process     // that has last written the Lease over it
}

// sender is the process that has a caller's socket open. It is zero if the process was not found.
type sender struct {
	process
	controller process // the process itself, or the controller from which it descends
}

func (s sender) isDescendant() bool { return s.process != s.controller }

// findSocket returns the caller's end of the connection.
func (c *caller) findSocket() (jobnet.SocketOwner, *gate.Refusal) {
	socket, err := egress.CallerSocket(c.conn)
	if err == nil {
		err = checkConnected(c.conn)
	}
	if err != nil {
		return socket, &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "find the calling process: " + err.Error()}
	}
	return socket, nil
}

// checkConnected fails after a reset. The socket with the caller's port may then be a new one, of
// another process.
func checkConnected(c *net.TCPConn) error {
	_, err := delivery.Ask(c, unix.Getpeername)
	return err
}

// findSender looks only at the controllers and their descendants, so other processes cost nothing.
func findSender(socket jobnet.SocketOwner, controllers []process) sender {
	for _, controller := range controllers {
		if controller.hasSocket(socket) {
			return sender{controller, controller}
		}
	}
	for _, controller := range controllers {
		if !controller.isAlive() {
			continue
		}
		if p, found := findOldestHolder(socket, observe.ListDescendants(controller.PID, nil)); found {
			return sender{p, controller}
		}
	}
	return sender{}
}

// findCandidate returns the process that writes the Lease, if no known controller does. Only the first such
// write on a connection reads every process of the machine.
func (c *caller) findCandidate(socket jobnet.SocketOwner) (process, *gate.Refusal) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.candidate.hasSocket(socket) {
		return c.candidate, nil
	}
	pids, _ := observe.ListPIDs() // without them no process is found
	p, found := findOldestHolder(socket, pids)
	if !found {
		return p, &gate.Refusal{
			Code: gate.CodeRouteDenied,
			Detail: "the sidecar cannot see the calling process, so it cannot tell " +
				"a leader from a former one: run both with one user and group, and in a pod set shareProcessNamespace: true",
		}
	}
	c.candidate = p
	return p, nil
}

// findOldestHolder returns the oldest process with the socket: between fork and exec a child has it too.
func findOldestHolder(socket jobnet.SocketOwner, pids []int) (_ process, found bool) {
	holders := listHolders(socket, pids)
	if len(holders) == 0 {
		return process{}, false
	}
	return slices.MinFunc(holders, func(a, b process) int { return cmp.Compare(a.StartTime, b.StartTime) }), true
}

// listHolders returns those of the processes that have the socket open.
func listHolders(socket jobnet.SocketOwner, pids []int) (holders []process) {
	for _, pid := range pids {
		identified, err := observe.Identify(pid)
		p := process{Process: identified, uid: socket.UID}
		if err == nil && p.hasSocket(socket) {
			holders = append(holders, p)
		}
	}
	return holders
}

func (p process) hasSocket(socket jobnet.SocketOwner) bool {
	return observe.HasSocket(p.PID, socket.Inode) && p.State() == observe.Alive // checked last, because the pid can be reused
}

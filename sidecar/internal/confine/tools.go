//go:build linux

package confine

import (
	"fmt"
	"net"
	"slices"
	"sync"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

// toolServer serves the wrappers of package toolwrap. It runs outside the job's network.
type toolServer struct {
	// program is the file of the supervisor, which also is the helper.
	program    string
	isConfined bool
	// listJobPorts returns the TCP ports on which the job listens now.
	listJobPorts func() []uint16
	// sidecar is the path of its socket.
	sidecar  string
	jobStart jobStart
	// explainRefusal gets the reason why a caller is not served.
	explainRefusal func(error)
	helpers        *toolHelpers
}

// toolHelpers has the processes that run tools outside.
type toolHelpers struct {
	// mu is held during a start, so a list has each helper that /proc has shown before.
	mu      sync.Mutex
	running []observe.Process
}

func (h *toolHelpers) startHelper(program string, job toolwrap.Job, conn int, user *syscall.Credential) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.forgetEndedLocked()
	pid, err := toolwrap.StartHelper(program, job, conn, user)
	if err != nil {
		return err
	}
	helper, _ := observe.Identify(pid) // it may have ended
	h.running = append(h.running, helper)
	return nil
}

func (h *toolHelpers) forgetEndedLocked() {
	h.running = slices.DeleteFunc(h.running, func(p observe.Process) bool { return p.State() == observe.Gone })
}

// ListToolHelpers returns the children of this process that run a tool for the job.
func (n *Network) ListToolHelpers() (pids []int) {
	n.helpers.mu.Lock()
	defer n.helpers.mu.Unlock()
	n.helpers.forgetEndedLocked()
	for _, helper := range n.helpers.running {
		pids = append(pids, helper.PID)
	}
	return pids
}

// serveCall serves one connection at toolwrap.Address, and closes it. It does not wait for the helper, because the
// run reaps all its children. A wrapper that gets no response runs its tool inside.
func (s toolServer) serveCall(conn net.Conn) {
	defer conn.Close()
	socket := conn.(*net.UnixConn)
	peer, err := readPeerCredentials(socket)
	if err != nil {
		return
	}
	user, isServed := chooseHelperUser(readOwnCredentials(), peer)
	if !isServed {
		return
	}
	if err := s.jobStart.checkCaller(socket); err != nil {
		s.explainRefusal(err)
		return
	}
	job := toolwrap.Job{IsConfined: s.isConfined, Ports: s.listJobPorts(), SidecarPID: findListenerPID(s.sidecar)}
	if _, err := conn.Write(job.Encode()); err != nil {
		return
	}
	if _, err := conn.Read(make([]byte, 1)); err != nil {
		return // the tool runs inside
	}
	// The wrapper reports a helper that has not started.
	_ = jobnet.WithFD(socket, func(fd int) error { return s.helpers.startHelper(s.program, job, fd, user) })
}

func (n *Network) explainToolsInside(reason error) {
	n.explainer.sayOnce("tools", "", fmt.Sprintf("%s: ping, lsof, fuser, ss and netstat see only the job's network in a step, because %v",
		n.cfg.Mode.Label(), reason))
}

// findListenerPID returns 0 if nobody listens at a unix socket, or if that process is outside this container.
func findListenerPID(path string) int {
	c, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: path})
	if err != nil {
		return 0
	}
	defer c.Close()
	listener, err := delivery.Ask(c, readPeerIDs)
	if err != nil {
		return 0
	}
	return int(listener.Pid)
}

// chooseHelperUser returns nil if the helper keeps the credentials of the run.
func chooseHelperUser(run, peer credentials) (_ *syscall.Credential, isServed bool) {
	if run.uid != 0 || peer.isSameAs(run) {
		return nil, peer.uid == run.uid && peer.hasGroupsOf(run)
	}
	user := &syscall.Credential{Uid: uint32(peer.uid), Gid: uint32(peer.gid)}
	for _, group := range peer.groups {
		user.Groups = append(user.Groups, uint32(group))
	}
	return user, true
}

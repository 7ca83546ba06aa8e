//go:build linux

package confine

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"sync"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/internal/process/rights"
)

// What the run does for a process of the job, it does with its own rights. A step can have given up some of those, as
// in a sandbox. So the run serves only a caller that is as the job was at its start, or has only changed its user.

var errFewerRights = errors.New("it has given up rights that the job had at its start")

// jobStart returns the rights with which the job has started.
type jobStart func() (rights.Rights, error)

func offerRightsSocket(run runConn) error {
	socket, err := rights.Listen()
	if err != nil {
		return fmt.Errorf("listen for the rights of the job: %w", err)
	}
	return run.pass(rightsRequest, socket)
}

// newJobStart takes the socket of rights.Listen.
func newJobStart(socket *os.File) jobStart {
	return sync.OnceValues(func() (rights.Rights, error) { return delivery.Ask(socket, rights.Receive) })
}

// checkCaller rejects the process that has connected a unix socket, unless it is known to have the rights of the start.
func (readStart jobStart) checkCaller(socket syscall.Conn) error {
	start, err := readStart()
	if err != nil {
		return err
	}
	peer, err := readPeerCredentials(socket)
	if err != nil {
		return err
	}
	now, err := readPeerRights(socket, peer)
	if err != nil {
		return fmt.Errorf("its rights are unknown: %w", err)
	}
	if peer.uid != os.Geteuid() {
		start = start.AfterChangeOfUser()
	}
	if !now.Includes(start) {
		return errFewerRights
	}
	return nil
}

func readPeerRights(socket syscall.Conn, peer credentials) (r rights.Rights, err error) {
	process, err := identifyPeer(socket)
	if err != nil {
		return r, err
	}
	read := func() (err error) {
		r, err = rights.Read(fmt.Sprintf("/proc/%d", process.PID))
		return err
	}
	err = read()
	if errors.Is(err, fs.ErrPermission) && os.Geteuid() == 0 { // root of a container lacks CAP_SYS_PTRACE
		err = peer.callInThread(read)
	}
	if err == nil && process.State() != observe.Alive { // the pid may have named another process
		err = observe.ErrUnknown
	}
	return r, err
}

func identifyPeer(socket syscall.Conn) (process observe.Process, _ error) {
	err := jobnet.WithFD(socket, func(fd int) error {
		ids, err := readPeerIDs(fd)
		if err == nil {
			process, err = observe.IdentifyPeer(fd, int(ids.Pid))
		}
		return err
	})
	return process, err
}

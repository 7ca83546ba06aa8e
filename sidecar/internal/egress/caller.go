package egress

import (
	"errors"
	"fmt"
	"net"
	"os"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
	"github.com/forgeyard/concurrency/sidecar/internal/pipe"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// errCallerGone is returned when the caller closed its socket before its user could be identified.
var errCallerGone = errors.New("the caller is gone")

// IdentifiedAddr is the remote address of a connection whose user was found when it was accepted. The
// kernel does not list the sockets of another network namespace to this process.
type IdentifiedAddr struct {
	*net.TCPAddr
	UID uint32
	// IsUnknown is true if the caller had closed its socket by then.
	IsUnknown bool
}

// CallerUID returns the user at the other end of a connection on this machine, as the kernel says.
func CallerUID(c net.Conn) (uid uint32, err error) {
	if u, ok := c.(*net.UnixConn); ok {
		return unixPeerUID(u)
	}
	if _, ok := c.(*pipe.Conn); ok {
		return uint32(os.Geteuid()), nil
	}
	if caller, ok := c.RemoteAddr().(IdentifiedAddr); ok {
		if caller.IsUnknown {
			return 0, errCallerGone
		}
		return caller.UID, nil
	}
	owner, err := CallerSocket(c)
	return owner.UID, err
}

// IsCallerUnknown reports whether the user at the other end of a connection cannot be found.
func IsCallerUnknown(c net.Conn) bool {
	_, err := CallerUID(c)
	return err != nil
}

// IsClosedLocalCaller reports whether a connection comes from the loopback of this process's network, and its caller
// has closed its socket.
func IsClosedLocalCaller(c net.Conn) bool {
	from, isHere := c.RemoteAddr().(*net.TCPAddr) // one from another network has an IdentifiedAddr
	if !isHere || !from.IP.IsLoopback() {
		return false
	}
	_, err := CallerSocket(c)
	return errors.Is(err, errCallerGone)
}

// countCallerQueue is delivery.Sender.CountQueued for a connection with these addresses.
func countCallerQueue(local, remote net.Addr) (bytes int64, isKnown bool) {
	if _, isUnix := local.(*net.UnixAddr); isUnix { // a write goes straight into the receive queue
		return 0, true
	}
	from, isHere := remote.(*net.TCPAddr)
	to, isTCP := local.(*net.TCPAddr)
	if !isHere || !isTCP {
		return 0, false
	}
	return jobnet.CountSendQueue(from, to)
}

// CallerSocket returns the socket at the other end of a TCP connection on this machine.
func CallerSocket(c net.Conn) (jobnet.SocketOwner, error) {
	from, isTCP := c.RemoteAddr().(*net.TCPAddr)
	to, _ := c.LocalAddr().(*net.TCPAddr)
	if !isTCP || to == nil {
		return jobnet.SocketOwner{}, errCallerGone
	}
	if owner, ok := jobnet.FindSocketOwner(from, to); ok {
		return owner, nil
	}
	return socketOwnerByProc(from, to)
}

func unixPeerUID(c *net.UnixConn) (uint32, error) {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0, err
	}
	var cred *unix.Ucred
	ctl := raw.Control(func(fd uintptr) { cred, err = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err := errors.Join(ctl, err); err != nil {
		return 0, fmt.Errorf("read peer credentials: %w", err)
	}
	return cred.Uid, nil
}

// IsHolderOrRoot reports whether the user of a caller's socket may send requests under a hold of the user holder.
func IsHolderOrRoot(caller, holder uint32) bool { return caller == holder || caller == 0 }

// CheckEndedFor returns the refusal that names the end of a hold. That names scope and holder, so it is nil if
// mayUse rejects the user of the hold. It is also nil if the gate remembers no such hold.
func CheckEndedFor(g *gate.Gate, key ownership.Key, mayUse func(holder uint32) bool) *gate.Refusal {
	ended := g.CheckEnded(key)
	if ended == nil || !mayUse(ended.Term.UID) {
		return nil
	}
	return ended
}

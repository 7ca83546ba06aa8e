//go:build linux

package confine

import (
	"net"
	"os"
	"os/user"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// The copy of a socket gets the user of the original, because a firewall and a server can go by that. Only a run of
// root can do so.

// nobody is the id that the kernel shows for an unknown user or group.
const nobody = 65534

// findConnectionOwner returns the user who has begun a connection in the job. That is 0 in a run that need not know.
func (d *diagSocket) findConnectionOwner(f flow) (uid int) {
	if os.Geteuid() != 0 {
		return 0
	}
	if owner, isFound := d.findOwner(f); isFound {
		return int(owner.UID)
	}
	sockets, _ := d.listTCPSockets(unix.BPF_TCP_SYN_SENT) // it may be bound to an interface
	return findOwnerOfPort(sockets, f.from.Port())
}

// findDatagramOwner is findConnectionOwner for a UDP port.
func (d *diagSocket) findDatagramOwner(port uint16) (uid int) {
	if os.Geteuid() != 0 {
		return 0
	}
	sockets, _ := d.listDatagramSockets() // updateTwins reports the error
	return findOwnerOfPort(sockets, port)
}

// findOwnerOfPort returns 0 if the socket is closed already.
func findOwnerOfPort(sockets []jobListener, port uint16) (uid int) {
	if i := slices.IndexFunc(sockets, func(s jobListener) bool { return s.at.Port() == port }); i >= 0 {
		return sockets[i].uid
	}
	return 0
}

// callAsUser calls open with the ids of a user of the job. No table of the kernel has the group of a socket, so it takes
// that of the account.
func callAsUser(uid int, open func() error) error {
	if uid == 0 || os.Geteuid() != 0 {
		return open()
	}
	owner := credentials{uid: uid, gid: nobody}
	if account, err := user.LookupId(strconv.Itoa(uid)); err == nil {
		owner.gid, _ = strconv.Atoi(account.Gid) // it is a number on Linux
	}
	return owner.callInThread(open)
}

// copyClientOwner lets a server of the job see the user of a client on the machine.
func copyClientOwner(client flow, copied *os.File) {
	if os.Geteuid() != 0 {
		return
	}
	uid := nobody
	if owner, isFound := jobnet.FindSocketOwner(net.TCPAddrFromAddrPort(client.from), net.TCPAddrFromAddrPort(client.to)); isFound {
		uid = int(owner.UID)
	}
	_ = copied.Chown(uid, -1) // root cannot do that in a user namespace without this user
}

package egress

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// socketOwnerByProc scans the tables of all sockets, which takes milliseconds.
func socketOwnerByProc(local, remote *net.TCPAddr) (jobnet.SocketOwner, error) {
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} { // a caller's socket may be of both families
		switch owner, ok, err := findOwnerInTable(table, formatProcNetAddress(local), formatProcNetAddress(remote)); {
		case ok:
			return owner, nil
		case err != nil && !errors.Is(err, os.ErrNotExist):
			return jobnet.SocketOwner{}, fmt.Errorf("look for the caller: %w", err)
		}
	}
	return jobnet.SocketOwner{}, errCallerGone
}

// formatProcNetAddress returns the suffix by which an address appears in /proc/net/tcp and tcp6.
func formatProcNetAddress(a *net.TCPAddr) string {
	text := ""
	for ip := jobnet.ToIPv4IfPossible(a.IP); len(ip) > 0; ip = ip[4:] {
		text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(ip))
	}
	return fmt.Sprintf("%s:%04X", text, a.Port)
}

// findOwnerInTable reads a table of /proc/net up to the socket between two addresses, and returns its user.
// One that its process has closed has no owner any more.
func findOwnerInTable(table, local, remote string) (owner jobnet.SocketOwner, ok bool, err error) {
	const (
		localField  = 1
		remoteField = 2
		uidField    = 7
		inodeField  = 9
	)
	f, err := os.Open(table)
	if err != nil {
		return owner, false, err
	}
	defer f.Close()
	lines := bufio.NewScanner(f)
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		if len(fields) <= inodeField || !strings.HasSuffix(fields[localField], local) || !strings.HasSuffix(fields[remoteField], remote) {
			continue
		}
		uid, err := strconv.ParseUint(fields[uidField], 10, 32)
		inode, inodeErr := strconv.ParseUint(fields[inodeField], 10, 32)
		return jobnet.SocketOwner{UID: uint32(uid), Inode: uint32(inode)}, err == nil && inodeErr == nil && inode != 0, nil
	}
	return owner, false, lines.Err()
}

package egress

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/pipe"
)

// errGone is returned when the caller closed its socket before its user could be identified.
var errGone = errors.New("the caller is gone")

// CallerOf returns the user at the other end of a connection on this machine, as the kernel says.
func CallerOf(c net.Conn) (uid uint32, err error) {
	if u, ok := c.(*net.UnixConn); ok {
		return credentials(u)
	}
	if _, ok := c.(*pipe.Conn); ok {
		return uint32(os.Geteuid()), nil
	}
	from, isTCP := c.RemoteAddr().(*net.TCPAddr)
	to, _ := c.LocalAddr().(*net.TCPAddr)
	if !isTCP || to == nil {
		return 0, errGone
	}
	for _, table := range []string{"/proc/net/tcp", "/proc/net/tcp6"} { // a caller's socket may be of both families
		text, err := os.ReadFile(table)
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return 0, fmt.Errorf("look for the caller: %w", err)
		}
		if uid, ok := ownerOf(string(text), entry(from), entry(to)); ok {
			return uid, nil
		}
	}
	return 0, errGone
}

func credentials(c *net.UnixConn) (uint32, error) {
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

// entry is an address as the kernel's tables end it.
func entry(a *net.TCPAddr) string {
	ip := a.IP.To4()
	if ip == nil {
		ip = a.IP.To16()
	}
	text := ""
	for ; len(ip) > 0; ip = ip[4:] {
		text += fmt.Sprintf("%08X", binary.NativeEndian.Uint32(ip))
	}
	return fmt.Sprintf("%s:%04X", text, a.Port)
}

// ownerOf finds the user of the socket between two addresses in a table of
// /proc/net. One that its process has closed has no owner any more.
func ownerOf(table, local, remote string) (uint32, bool) {
	const localField, remoteField, uidField, inodeField = 1, 2, 7, 9
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		if len(fields) <= inodeField || !strings.HasSuffix(fields[localField], local) || !strings.HasSuffix(fields[remoteField], remote) {
			continue
		}
		uid, err := strconv.ParseUint(fields[uidField], 10, 32)
		return uint32(uid), err == nil && fields[inodeField] != "0"
	}
	return 0, false
}

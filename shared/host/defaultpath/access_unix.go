//go:build unix

package defaultpath

import (
	"io/fs"
	"os"
	"os/user"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// The modes of canAccess.
const (
	mayRead  = unix.R_OK
	mayWrite = unix.W_OK
)

func canAccess(path string, mode uint32) bool { return unix.Access(path, mode) == nil }

// ownerIfOtherUser returns the owner of a file, unless that is the user of this process.
func ownerIfOtherUser(info fs.FileInfo) string {
	stat, ok := info.Sys().(*syscall.Stat_t)
	if !ok || int(stat.Uid) == os.Geteuid() {
		return ""
	}
	id := strconv.Itoa(int(stat.Uid))
	if u, err := user.LookupId(id); err == nil {
		return u.Username
	}
	return id
}

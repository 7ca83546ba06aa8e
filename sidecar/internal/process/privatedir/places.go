//go:build linux

package privatedir

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"os/user"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// maxPlaceLength leaves room for our names and the suffix of ssh in the 107 bytes of a socket's address.
const maxPlaceLength = 37

// listPlaces yields the folders in which a private one can be made, the best one first.
func listPlaces() iter.Seq[string] {
	return func(yield func(string) bool) {
		inHome := filepath.Join(findHome(), ".forgeyard")
		for _, dir := range []string{os.TempDir(), "/run", os.Getenv("XDG_RUNTIME_DIR"), inHome, "/dev"} {
			if dir == inHome && filepath.IsAbs(dir) && isProtected(filepath.Dir(dir)) {
				_ = makeFolder(dir) // it may exist
			}
			place, err := filepath.EvalSymlinks(dir)
			isUsable := err == nil && suitsSockets(place) && isProtected(place)
			if isUsable && !yield(place) {
				return
			}
		}
		for _, shared := range []string{"/var/tmp", os.TempDir(), "/tmp", "/dev/shm"} { // the first outlasts a reboot
			if !suitsSockets(shared) {
				continue
			}
			place, err := claimFolder(shared)
			if err == nil && suitsSockets(place) && !yield(place) {
				return
			}
		}
	}
}

// findHome prefers the home of the account, because a job can have its workspace as HOME.
func findHome() string {
	account, err := user.Current()
	if err != nil {
		return ""
	}
	home, _ := filepath.EvalSymlinks(account.HomeDir) // it may not exist
	return home
}

// suitsSockets reports whether ssh can make its control sockets below a folder.
func suitsSockets(dir string) bool {
	isPlain := filepath.IsAbs(dir) && !strings.ContainsAny(dir, `:% "'$\`)
	return isPlain && len(dir) <= maxPlaceLength && unix.Access(dir, unix.W_OK) == nil
}

// isProtected reports whether no other user can write to a folder, or to one above it. For root, each user must also
// be able to pass them.
func isProtected(dir string) bool {
	var top unix.Stat_t // in a user namespace, root has another id
	if unix.Stat("/", &top) != nil {
		return false
	}
	for ; dir != "/"; dir = filepath.Dir(dir) {
		if !hasOwnerAndSafeMode(dir, os.Geteuid()) && !hasOwnerAndSafeMode(dir, int(top.Uid)) {
			return false
		}
	}
	return true
}

func hasOwnerAndSafeMode(dir string, owner int) bool {
	var stat unix.Stat_t
	if unix.Lstat(dir, &stat) != nil || stat.Mode&unix.S_IFMT != unix.S_IFDIR {
		return false
	}
	mayOthersWrite := stat.Mode&(unix.S_IWGRP|unix.S_IWOTH) != 0
	stopsUsersOfRoot := os.Geteuid() == 0 && stat.Mode&unix.S_IXOTH == 0
	return int(stat.Uid) == owner && !mayOthersWrite && !stopsUsersOfRoot
}

// claimFolder returns the folder of this user in a shared one. It skips the names that others have taken.
func claimFolder(shared string) (string, error) {
	for number := 0; ; number++ {
		dir := filepath.Join(shared, fmt.Sprintf("forgeyard-%d-%d", os.Geteuid(), number))
		err := makeFolder(dir)
		if !errors.Is(err, fs.ErrExist) {
			return dir, err
		}
		if hasOwnerAndSafeMode(dir, os.Geteuid()) {
			return dir, nil
		}
	}
}

// makeFolder sets the mode whatever the umask is. Other users can pass a folder of root, and can list none.
func makeFolder(dir string) error {
	var mode os.FileMode = 0o700
	if os.Geteuid() == 0 {
		mode = 0o711
	}
	if err := os.Mkdir(dir, mode); err != nil {
		return err
	}
	return os.Chmod(dir, mode)
}

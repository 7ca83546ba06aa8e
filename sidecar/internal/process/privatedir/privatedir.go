//go:build linux

package privatedir

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// Kind begins the names of the folders for one purpose. It has at most 14 bytes.
type Kind string

// Matches reports whether a path names a folder of this kind.
func (k Kind) Matches(dir string) bool {
	return strings.HasPrefix(filepath.Base(dir), string(k))
}

// Choose returns the path of a new folder, for a program that makes it when it needs it. It returns "" if this user
// can write nowhere.
func (k Kind) Choose() string {
	for place := range listPlaces() {
		return k.newPath(place)
	}
	return ""
}

func (k Kind) newPath(place string) string {
	return filepath.Join(place, fmt.Sprintf("%s%010x", k, rand.Uint64N(1<<40))) // the runtime seeds it from the kernel
}

// Make makes a folder in the best place where fill succeeds. The caller removes it. It counts as abandoned when this
// process has ended.
func (k Kind) Make(fill func(dir string) error) (string, error) {
	err := errors.New("this user can write to no temporary folder")
	for place := range listPlaces() {
		k.removeAbandoned(place)
		dir := k.newPath(place)
		if err = makeFolder(dir); err != nil {
			continue
		}
		if err = fill(dir); err == nil {
			markAsUsed(dir)
			return dir, nil
		}
		_ = os.RemoveAll(dir) // the error of fill says more
	}
	return "", err
}

// hostLink names the machine whose lock shows that a folder is in use. Machines can share a home, but no such lock.
const hostLink = ".host"

// markAsUsed keeps its descriptor until this process ends. After a failure, no other process removes the folder.
func markAsUsed(dir string) {
	host, _ := os.Hostname() // an empty name fails the link
	if _, err := lockFolder(dir); err == nil {
		_ = os.Symlink(host, filepath.Join(dir, hostLink))
	}
}

func lockFolder(dir string) (int, error) {
	fd, err := unix.Open(dir, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, err
	}
	if err := unix.Flock(fd, unix.LOCK_EX|unix.LOCK_NB); err != nil {
		unix.Close(fd)
		return 0, err
	}
	return fd, nil
}

// maxChecked bounds the work of one start beside many other jobs.
const maxChecked = 8

// removeAbandoned ignores each failure, because the next process tries again.
func (k Kind) removeAbandoned(place string) {
	entries, _ := os.ReadDir(place)
	entries = slices.DeleteFunc(entries, func(entry os.DirEntry) bool { return !k.Matches(entry.Name()) })
	ownHost, _ := os.Hostname()
	for _, i := range rand.Perm(len(entries))[:min(len(entries), maxChecked)] {
		dir := filepath.Join(place, entries[i].Name())
		if host, err := os.Readlink(filepath.Join(dir, hostLink)); err != nil || host != ownHost {
			continue
		}
		if lock, err := lockFolder(dir); err == nil {
			_ = os.RemoveAll(dir)
			unix.Close(lock)
		}
	}
}

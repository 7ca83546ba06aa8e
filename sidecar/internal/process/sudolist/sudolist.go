//go:build linux

package sudolist

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Path is that of the list. It has one numeric user id on a line, and # starts a comment.
const Path = "/etc/forgeyard/allow-sudo"

// ErrUntrusted says that somebody other than root could have written the list.
var ErrUntrusted = errors.New("must belong to root, be writable only by root, and be no symbolic link")

// maxBytes is far more than a list of all users of a machine needs.
const maxBytes = 1 << 20

// ErrTooLarge says that the list was not read.
var ErrTooLarge = errors.New("must have at most 1 MiB")

// IsListed is false if Read fails.
func IsListed(uid int) bool {
	text, err := Read()
	return err == nil && Contains(text, uid)
}

// Contains reports whether the text of a list has a line for uid.
func Contains(text string, uid int) bool {
	return slices.Contains(listEntries(text), strconv.Itoa(uid))
}

// CheckLines names the first line that is neither a user id nor a comment. The other lines still count.
func CheckLines(text string) error {
	for i, entry := range listEntries(text) {
		id, _ := strconv.ParseUint(entry, 10, 32) // after an error the texts differ
		if entry != "" && entry != strconv.FormatUint(id, 10) {
			return fmt.Errorf("%s:%d: %.40q is not a user id, so this line lists nobody. "+
				"As root, write one number on each line, as `id -u USER` prints it", Path, i+1, entry)
		}
	}
	return nil
}

// listEntries returns each line without its comment and spaces. Package textfile is too large for forgeyard-enter.
func listEntries(text string) (entries []string) {
	const byteOrderMark = "\ufeff"
	for line := range strings.Lines(strings.TrimPrefix(text, byteOrderMark)) {
		entry, _, _ := strings.Cut(line, "#")
		entries = append(entries, strings.TrimSpace(entry))
	}
	return entries
}

// Read returns the text of the list. Its error is an *fs.PathError that names the file or its folder.
func Read() (string, error) {
	folder, err := openTrusted(unix.AT_FDCWD, filepath.Dir(Path), unix.S_IFDIR)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: filepath.Dir(Path), Err: err}
	}
	defer unix.Close(folder)
	descriptor, err := openTrusted(folder, filepath.Base(Path), unix.S_IFREG)
	if err != nil {
		return "", &fs.PathError{Op: "open", Path: Path, Err: err}
	}
	file := os.NewFile(uintptr(descriptor), Path)
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, maxBytes+1))
	if len(text) > maxBytes {
		return "", &fs.PathError{Op: "read", Path: Path, Err: ErrTooLarge}
	}
	return string(text), err
}

// openTrusted checks what it has opened, and not a name, which could change in between. It does not wait for a FIFO.
func openTrusted(folder int, name string, kind uint32) (int, error) {
	descriptor, err := unix.Openat(folder, name, unix.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if errors.Is(err, unix.ELOOP) {
		return 0, ErrUntrusted
	}
	if err != nil {
		return 0, err
	}
	if err := checkOnlyRootWrites(descriptor, kind); err != nil {
		unix.Close(descriptor)
		return 0, err
	}
	return descriptor, nil
}

func checkOnlyRootWrites(descriptor int, kind uint32) error {
	var status unix.Stat_t
	if err := unix.Fstat(descriptor, &status); err != nil {
		return err
	}
	mayOthersWrite := status.Mode&(unix.S_IWGRP|unix.S_IWOTH) != 0
	if status.Uid != 0 || mayOthersWrite || status.Mode&unix.S_IFMT != kind {
		return ErrUntrusted
	}
	return nil
}

package atomicfile

import (
	"crypto/rand"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// Write replaces the file at path, and returns when the disk has it. The file gets exactly the
// mode, and the owner of the former file. If this process may not give the file away, Write
// fails, unless everybody may read the file.
func Write(path string, text []byte, mode fs.FileMode) error {
	return WriteAs(path, text, mode, func(f *os.File) error { return copyOwnerFromOldFile(f, path, mode) })
}

// WriteAs is Write for a file whose owner is set by the function own.
func WriteAs(path string, text []byte, mode fs.FileMode, own func(*os.File) error) error {
	finish := func(f *os.File) error {
		// Without Sync, XFS and others leave an empty file after a power loss: ext4(5), auto_da_alloc.
		return errors.Join(f.Chmod(mode), own(f), f.Sync())
	}
	if err := writeTempAndRename(path, text, mode, finish); err != nil {
		return err
	}
	return SyncDir(filepath.Dir(path))
}

// WriteUnsynced replaces the file at path without waiting for the disk. The mode is subject to
// the umask, and the file belongs to the user of this process.
func WriteUnsynced(path string, text []byte, mode fs.FileMode) error {
	return writeTempAndRename(path, text, mode, func(*os.File) error { return nil })
}

// writeTempAndRename writes a file beside its place, and renames it after finish.
func writeTempAndRename(path string, text []byte, mode fs.FileMode, finish func(*os.File) error) error {
	fresh := filepath.Join(filepath.Dir(path), ".new-"+rand.Text())
	f, err := os.OpenFile(fresh, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	defer os.Remove(fresh) // fails once renamed
	_, err = f.Write(text)
	if err := errors.Join(err, finish(f), f.Close()); err != nil {
		return err
	}
	return os.Rename(fresh, path)
}

// NoSpace reports whether a write failed because the disk, or the quota of its user, is full.
func NoSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) }

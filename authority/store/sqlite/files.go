package sqlite

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"

	"github.com/forgeyard/concurrency/shared/filelock"
)

// lockBeside locks the file path.lock. It fails with filelock.ErrHeld.
func lockBeside(path string) (*filelock.Lock, error) {
	if err := createPrivateFile(path + ".lock"); err != nil {
		return nil, err
	}
	return filelock.Acquire(path + ".lock")
}

// makeFolders makes the folders of a first start. Where the database exists, a
// missing folder of the restore marker is more likely a disk that is not mounted, and
// is left to fail.
func (c Config) makeFolders() error {
	if _, err := os.Stat(c.Path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return errors.Join(makeFolder(filepath.Dir(c.Path)), makeFolder(filepath.Dir(c.MemoryPath)))
}

// makeFolder makes a private folder and its parents, each for the owner of the folder
// that it lies in.
func makeFolder(dir string) error {
	if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := makeFolder(filepath.Dir(dir)); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("make folder: %w", err)
	}
	return chownToDirOwner(filepath.Dir(dir), func(uid, gid int) error { return os.Lchown(dir, uid, gid) })
}

// createPrivateFile makes an empty private file where there is none. SQLite gives its -wal and
// -shm files the mode and owner of the database file, so that file must have them
// before SQLite opens it.
func createPrivateFile(path string) error {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(chownToDirOwner(filepath.Dir(path), f.Chown), f.Close())
}

// chownToDirOwner passes the owner of dir to chown when root works for another user:
// after `migrate` or `recover` as root the service must still read its files.
func chownToDirOwner(dir string, chown func(uid, gid int) error) error {
	if os.Geteuid() != 0 {
		return nil
	}
	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	owner, ok := info.Sys().(*syscall.Stat_t)
	if !ok || owner.Uid == 0 {
		return nil
	}
	return chown(int(owner.Uid), int(owner.Gid))
}

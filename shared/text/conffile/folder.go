//go:build unix

package conffile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"
)

// CheckFolder reports why this process could not write files in dir, or could not make
// dir. It changes nothing.
func CheckFolder(dir string) error {
	info, err := os.Stat(dir)
	if errors.Is(err, fs.ErrNotExist) && filepath.Dir(dir) != dir {
		if err := CheckFolder(filepath.Dir(dir)); err != nil {
			return fmt.Errorf("%s does not exist and cannot be made: %w", dir, err)
		}
		return nil
	}
	if err != nil {
		return err
	}
	if !info.IsDir() {
		return fmt.Errorf("%s is not a folder", dir)
	}
	err = unix.Faccessat(unix.AT_FDCWD, dir, unix.W_OK|unix.X_OK, unix.AT_EACCESS)
	if err != nil && os.Getuid() == os.Geteuid() { // without faccessat2(2), that call sees no ACL
		err = unix.Access(dir, unix.W_OK|unix.X_OK)
	}
	if err != nil {
		return fmt.Errorf("%s is not writable for user id %d: %w", dir, os.Geteuid(), err)
	}
	return nil
}

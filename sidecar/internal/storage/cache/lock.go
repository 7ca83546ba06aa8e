package cache

import (
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/host/filelock"
	"github.com/forgeyard/concurrency/shared/lease"
)

// ErrInUse says that another process has the directory.
var ErrInUse = errors.New("cache: directory is in use by another sidecar")

// Lock is the flock that proves the previous process of this directory dead.
type Lock struct {
	*filelock.Lock
	id lease.LockFile
}

// Acquire takes the lock of a file, which it creates, without waiting.
func Acquire(path string) (*Lock, error) {
	l, err := filelock.Acquire(path)
	if errors.Is(err, filelock.ErrHeld) {
		return nil, fmt.Errorf("%w: %s", ErrInUse, path)
	}
	if err != nil {
		return nil, fmt.Errorf("lock data directory: %w", err)
	}
	device, inode, err := l.Identity()
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return &Lock{Lock: l, id: lease.LockFile{Device: device, Inode: inode}}, nil
}

// ID is the identity of the locked file.
func (l *Lock) ID() lease.LockFile { return l.id }

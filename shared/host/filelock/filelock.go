package filelock

import (
	"errors"
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// ErrHeld is returned when the file is locked, by another process or by this one.
var ErrHeld = errors.New("the file is locked")

// Lock is a file that is locked.
type Lock struct{ file *os.File }

// Acquire locks a file, which it creates, without waiting. It fails with ErrHeld if it is locked already.
func Acquire(path string) (*Lock, error) {
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, err
	}
	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		f.Close()
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = ErrHeld
		}
		return nil, fmt.Errorf("lock %s: %w", path, err)
	}
	return &Lock{file: f}, nil
}

// Identity distinguishes the locked file from any other of this machine, whatever its
// name is by now.
func (l *Lock) Identity() (device, inode uint64, err error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(l.file.Fd()), &st); err != nil {
		return 0, 0, fmt.Errorf("identify %s: %w", l.file.Name(), err)
	}
	return st.Dev, st.Ino, nil
}

// Close releases the lock. It unlocks explicitly: otherwise the lock would last for as long as any
// copy of the descriptor.
func (l *Lock) Close() error {
	return errors.Join(unix.Flock(int(l.file.Fd()), unix.LOCK_UN), l.file.Close())
}

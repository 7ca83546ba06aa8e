package defaultpath

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"
)

// TakenError says that another sidecar is the one that callers find.
type TakenError struct{ Path string }

func (e *TakenError) Error() string {
	return fmt.Sprintf("%s belongs to another sidecar", e.Path)
}

// Publish links socket at every path where callers of this user look and where this
// process may write: su, cron and `docker exec` set no XDG_RUNTIME_DIR. Call withdraw
// when the sidecar has stopped. It fails with a TakenError when another sidecar has the
// first of these paths. It links no dev sidecar that Socket would skip.
func (p Paths) Publish(socket string) (withdraw func() error, err error) {
	if socket, err = filepath.Abs(socket); err != nil {
		return nil, err
	}
	paths := []string{p.getenv(SocketVariable)}
	if paths[0] == "" {
		if p.isHiddenDevSocket(socket) {
			return func() error { return nil }, nil
		}
		paths = append(p.userSocketPaths(), UnitSocket)
	}
	var linked []string
	var problems []error
	for _, path := range paths {
		if path == UnitSocket && len(linked) > 0 {
			break // that one is for a user without paths
		}
		err := symlinkSocket(socket, path)
		if _, isTaken := errors.AsType[*TakenError](err); isTaken && len(linked) == 0 {
			return nil, err
		}
		if err == nil {
			linked = append(linked, path)
		}
		problems = append(problems, err)
	}
	if len(linked) == 0 {
		return nil, errors.Join(problems...)
	}
	return func() error { return removeSocketLinks(socket, linked) }, nil
}

// symlinkSocket makes path lead to socket.
func symlinkSocket(socket, path string) error {
	if path == socket {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	there, err := os.Readlink(path)
	switch {
	case err == nil && there == socket:
		return nil
	case errors.Is(err, syscall.EINVAL), err == nil && acceptsConnections(path): // EINVAL: it is no link, so no sidecar published it
		return &TakenError{path}
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return err
	}
	fresh := path + "." + strconv.Itoa(os.Getpid())
	if err := os.Symlink(socket, fresh); err != nil {
		return err
	}
	if err := os.Rename(fresh, path); err != nil {
		return errors.Join(err, os.Remove(fresh))
	}
	return nil
}

// removeSocketLinks removes the paths that still lead to socket. Another sidecar may have taken
// the others.
func removeSocketLinks(socket string, paths []string) error {
	var problems []error
	for _, path := range paths {
		if there, err := os.Readlink(path); err == nil && there == socket {
			problems = append(problems, os.Remove(path))
		}
	}
	return errors.Join(problems...)
}

// IsSameFile reports whether two paths lead to one file or socket.
func IsSameFile(a, b string) bool {
	one, err := os.Stat(a)
	if err != nil {
		return false
	}
	other, err := os.Stat(b)
	return err == nil && os.SameFile(one, other)
}

func acceptsConnections(socket string) bool {
	conn, err := net.DialTimeout("unix", socket, time.Second)
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

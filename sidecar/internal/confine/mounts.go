//go:build linux

package confine

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/confine/control"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
)

var errNoTemporaryFolder = errors.New("no temporary folder")

// mounter covers files for the job.
type mounter struct {
	enterNamespace func() error // nil outside Enter
	coverFile      func(path, source string) error
}

// newMounter is for the thread that calls Enter. That gets a mount namespace only if it needs one.
// With sharesMounts, what a job of root mounts reaches the machine as it does without a run, except beside a cover.
func newMounter(sharesMounts bool) mounter {
	enterNamespace := sync.OnceValue(func() error { return enterMountNamespace(sharesMounts) })
	return mounter{
		enterNamespace: enterNamespace,
		coverFile: func(path, source string) error {
			if err := enterNamespace(); err != nil {
				return fmt.Errorf("no mount namespace: %w", err)
			}
			return runsupervisor.CoverFile(path, source)
		},
	}
}

// enterMountNamespace keeps this thread's mounts from the machine, unless sharesMounts is set. Those of the machine
// still arrive if they are shared there (mount_namespaces(7)).
func enterMountNamespace(sharesMounts bool) error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil || sharesMounts {
		return err
	}
	return unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, "")
}

// allowLaterMounts gives the job a mount namespace, in which the run can cover files while the job runs.
func (m mounter) allowLaterMounts(run runConn) error {
	if err := m.enterNamespace(); err != nil {
		return fmt.Errorf("a unix socket or a device's port that appears during this job will not be fenced: no mount namespace: %w", err)
	}
	return offerFile(run, mountsRequest, "mountinfo", unix.O_RDONLY)
}

// watchFolders calls update in the background: at once, and after each new entry in a folder or change of its
// rights, until the job ends.
func (n *Network) watchFolders(listFolders func() []string, update func()) error {
	fd, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		return fmt.Errorf("inotify: %w", err)
	}
	n.readUntilJobEnds(os.NewFile(uintptr(fd), "inotify"), func(events *os.File) {
		buffer := make([]byte, 4<<10)
		for {
			addFolderWatches(fd, listFolders)
			update()
			if _, err := events.Read(buffer); err != nil {
				return
			}
		}
	})
	return nil
}

// addFolderWatches repeats until no folder is new, because one can appear before its parent is watched.
func addFolderWatches(inotify int, listFolders func() []string) {
	var watched []string
	for folders := listFolders(); !slices.Equal(folders, watched); folders = listFolders() {
		for _, folder := range folders {
			// It fails for a folder that is gone, or that this user may not read.
			_, _ = unix.InotifyAddWatch(inotify, folder, unix.IN_CREATE|unix.IN_MOVED_TO|unix.IN_ATTRIB|unix.IN_ONLYDIR)
		}
		watched = folders
	}
}

func (m mounter) hideFile(path string) error { return m.coverFile(path, os.DevNull) }

// coverWithNew covers path with the file that create makes.
func (m mounter) coverWithNew(path string, create func(name string) error) error {
	dir, err := makeTemporaryFolder()
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)                      // the mount keeps the file
	if err := os.Chmod(dir, 0o700); err != nil { // whatever the umask is
		return err
	}
	own := filepath.Join(dir, "file")
	if err := create(own); err != nil {
		return err
	}
	return m.coverFile(path, own)
}

// makeTemporaryFolder tries /tmp first, because the path of a socket must be short. A read-only container has only
// /dev/shm.
func makeTemporaryFolder() (dir string, err error) {
	for _, parent := range []string{"/tmp", os.TempDir(), "/dev/shm"} {
		dir, err = os.MkdirTemp(parent, "forgeyard-")
		if err == nil {
			return dir, nil
		}
	}
	return "", fmt.Errorf("%w: %w", errNoTemporaryFolder, err)
}

// mountOwnCopy covers a file with a copy that belongs to this user, who may write it no more than before.
func (m mounter) mountOwnCopy(path string) error {
	content, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	info, err := os.Stat(path)
	if err != nil {
		return err
	}
	return m.coverWithNew(path, func(name string) error {
		return errors.Join(os.WriteFile(name, content, 0o600), os.Chmod(name, info.Mode().Perm()&^unix.S_IWUSR))
	})
}

// mountListener covers a unix socket with a new one that every user may open.
func (m mounter) mountListener(path string) (l *net.UnixListener, err error) {
	err = m.coverWithNew(path, func(name string) error {
		l, err = listenWithRights(name, allowEveryUser)
		return err
	})
	if err != nil && l != nil {
		l.Close()
	}
	return l, err
}

// mountSocketCover is mountListener for a file that stays in folder.
func (m mounter) mountSocketCover(folder, path string, setRights func(name string) error) (*net.UnixListener, error) {
	name := fmt.Sprintf("%s/%x%s", folder, rand.Uint64(), control.CoverSuffix)
	l, err := listenWithRights(name, setRights)
	if err != nil {
		return nil, err
	}
	if err := m.coverFile(path, name); err != nil {
		l.Close()
		return nil, err
	}
	l.SetUnlinkOnClose(false)
	return l, nil
}

func listenWithRights(name string, setRights func(name string) error) (*net.UnixListener, error) {
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: name})
	if err != nil {
		return nil, err
	}
	if err := setRights(name); err != nil {
		l.Close()
		return nil, err
	}
	return l, nil
}

func allowEveryUser(name string) error { return os.Chmod(name, 0o666) }

// copyRights makes a socket refuse the users that the one at path refuses. Where that is not possible, it allows
// every user.
func copyRights(path, name string) error {
	var original unix.Stat_t
	if err := unix.Stat(path, &original); err != nil {
		return err
	}
	if unix.Access(path, unix.W_OK) != nil {
		return os.Chmod(name, 0)
	}
	if err := unix.Chmod(name, original.Mode&0o777); err != nil {
		return err
	}
	if unix.Chown(name, int(original.Uid), int(original.Gid)) != nil || copyACL(path, name) != nil {
		return allowEveryUser(name)
	}
	return nil
}

func copyACL(path, name string) error {
	const attribute = "system.posix_acl_access"
	size, _ := unix.Getxattr(path, attribute, nil) // it fails if there is none
	if size <= 0 {
		return nil
	}
	acl := make([]byte, size)
	size, err := unix.Getxattr(path, attribute, acl)
	if err != nil {
		return err
	}
	return unix.Setxattr(name, attribute, acl[:size], 0)
}

func isSocket(path string) bool {
	info, err := os.Lstat(path)
	return err == nil && info.Mode().Type() == os.ModeSocket
}

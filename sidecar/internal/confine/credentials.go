//go:build linux

package confine

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/jobnet"
)

// A job of root can have processes of other users. The run connects for each of them with its ids, so that it
// reaches only what it may open, and the daemon sees its user.

// credentials are the effective ids of a process.
type credentials struct {
	uid, gid int
	groups   []int // the kernel sorts them
}

func readOwnCredentials() credentials {
	groups, _ := os.Getgroups() // it fails only for a wrong size
	return credentials{uid: os.Geteuid(), gid: os.Getegid(), groups: groups}
}

// readPeerCredentials returns those with which the other end of a unix socket has connected.
func readPeerCredentials(socket syscall.Conn) (peer credentials, _ error) {
	err := jobnet.WithFD(socket, func(fd int) error {
		ids, err := readPeerIDs(fd)
		if err != nil {
			return err
		}
		peer.uid, peer.gid = int(ids.Uid), int(ids.Gid)
		peer.groups, err = readPeerGroups(fd)
		if errors.Is(err, unix.ENOPROTOOPT) && peer.uid == os.Geteuid() {
			peer.groups, err = os.Getgroups()
		}
		return err
	})
	if err != nil {
		return peer, fmt.Errorf("read the user of the caller: %w", err)
	}
	return peer, nil
}

func readPeerIDs(fd int) (*unix.Ucred, error) {
	return unix.GetsockoptUcred(fd, unix.SOL_SOCKET, unix.SO_PEERCRED)
}

// readPeerGroups needs Linux 4.13. For a buffer that is too small, the kernel returns the size that it needs.
func readPeerGroups(fd int) (groups []int, _ error) {
	const idBytes = 4
	ids := make([]uint32, 16)
	for {
		size := uint32(len(ids) * idBytes)
		_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(fd), unix.SOL_SOCKET, unix.SO_PEERGROUPS,
			uintptr(unsafe.Pointer(&ids[0])), uintptr(unsafe.Pointer(&size)), 0)
		if errno == unix.ERANGE {
			ids = make([]uint32, size/idBytes)
			continue
		}
		if errno != 0 {
			return nil, errno
		}
		for _, id := range ids[:size/idBytes] {
			groups = append(groups, int(id))
		}
		return groups, nil
	}
}

func (c credentials) isSameAs(other credentials) bool {
	return c.uid == other.uid && c.gid == other.gid && slices.Equal(c.groups, other.groups)
}

func (c credentials) hasGroupsOf(other credentials) bool {
	lacks := func(group int) bool { return group != c.gid && !slices.Contains(c.groups, group) }
	return !lacks(other.gid) && !slices.ContainsFunc(other.groups, lacks)
}

// connectSocket does not block. It fails with EAGAIN while the queue of the listener is full (connect(2)).
func (c credentials) connectSocket(path string) (*os.File, error) {
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return nil, fmt.Errorf("make a socket: %w", err)
	}
	connect := func() error { return connectToPath(fd, path) }
	if c.isSameAs(readOwnCredentials()) {
		err = connect()
	} else {
		err = c.callInThread(connect)
	}
	if err != nil {
		unix.Close(fd)
		return nil, fmt.Errorf("connect as user %d: %w", c.uid, err)
	}
	return os.NewFile(uintptr(fd), "socket"), nil
}

// connectToPath also takes a path that is too long for an address, as one behind a symbolic link can be.
func connectToPath(fd int, path string) error {
	if len(path) < len(unix.RawSockaddrUnix{}.Path) {
		return unix.Connect(fd, &unix.SockaddrUnix{Name: path})
	}
	file, err := unix.Open(path, unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return err
	}
	defer unix.Close(file)
	return unix.Connect(fd, &unix.SockaddrUnix{Name: fmt.Sprintf("/proc/self/fd/%d", file)})
}

// callInThread calls f in a thread that has these credentials meanwhile.
func (c credentials) callInThread(f func() error) error {
	result := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		if unix.Gettid() == os.Getpid() { // /proc shows the ids of this thread as those of the run
			result <- c.callInThread(f)
			runtime.UnlockOSThread()
			return
		}
		own := readOwnCredentials()
		err := errors.Join(c.setGroupsOfThread(), c.setUserOfThread())
		if err == nil {
			err = f()
		}
		if errors.Join(own.setUserOfThread(), own.setGroupsOfThread()) == nil { // else the thread ends with this goroutine
			runtime.UnlockOSThread()
		}
		result <- err
	}()
	return <-result
}

func (c credentials) setUserOfThread() error {
	setresuid, _ := findIDSystemCalls()
	return setEffectiveID(setresuid, c.uid)
}

func (c credentials) setGroupsOfThread() error {
	_, setresgid := findIDSystemCalls()
	return errors.Join(unix.Setgroups(c.groups), setEffectiveID(setresgid, c.gid))
}

// setEffectiveID calls the kernel directly, because package syscall would change all threads.
func setEffectiveID(systemCall uintptr, id int) error {
	const unchanged = ^uintptr(0)
	if _, _, errno := unix.RawSyscall(systemCall, unchanged, uintptr(id), unchanged); errno != 0 {
		return errno
	}
	return nil
}

// findIDSystemCalls returns those that take ids of 32 bits.
func findIDSystemCalls() (setresuid, setresgid uintptr) {
	if runtime.GOARCH == "arm" || runtime.GOARCH == "386" {
		const setresuid32, setresgid32 = 208, 210
		return setresuid32, setresgid32
	}
	return unix.SYS_SETRESUID, unix.SYS_SETRESGID
}

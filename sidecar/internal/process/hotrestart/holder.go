package hotrestart

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/clock"
)

// HolderArgument is the first argument of the process that StartHolder starts. A program that calls
// StartHolder must call RunHolder with the other arguments.
const HolderArgument = "--keep-socket"

// controlFD is the holder process's listener, where the next process asks for the sockets. The
// sockets follow it.
const controlFD = 3

const (
	// takeTimeout bounds the wait for a process that keeps sockets.
	takeTimeout = 5 * time.Second
	// socketsPerMessage is how many sockets go into one message. Linux allows 253 (SCM_MAX_FD).
	socketsPerMessage = 200
)

// StartHolder starts a process that keeps the sockets open until TakeSockets is called with the
// same path, or limit has passed. The path must be in a private directory.
func StartHolder(path string, sockets []*os.File, limit time.Duration) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("leave sockets: %w", err)
	}
	// Listen here and not in the child, so that the next process finds the listener whenever it
	// starts.
	control, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return fmt.Errorf("leave sockets: %w", err)
	}
	defer control.Close()
	control.SetUnlinkOnClose(false)
	passed, err := control.File()
	if err != nil {
		return fmt.Errorf("leave sockets: %w", err)
	}
	defer passed.Close()
	cmd := exec.Command("/proc/self/exe", HolderArgument, limit.String(), strconv.Itoa(len(sockets)))
	cmd.Env = []string{} // other processes can read it after the exec
	cmd.ExtraFiles = append([]*os.File{passed}, sockets...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C is not for it
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("leave sockets: %w", err)
	}
	return cmd.Process.Release()
}

// RunHolder is the main function of the process that StartHolder starts. It returns when the
// sockets were taken, or after the timeout.
func RunHolder(args []string) error {
	if len(args) != 2 {
		return errors.New("keep sockets: needs a timeout and a number")
	}
	limit, err := time.ParseDuration(args[0])
	if err != nil {
		return fmt.Errorf("keep sockets: %w", err)
	}
	n, err := strconv.Atoi(args[1])
	if err != nil {
		return fmt.Errorf("keep sockets: %w", err)
	}
	l, err := net.FileListener(os.NewFile(controlFD, "door"))
	if err != nil {
		return fmt.Errorf("keep sockets: %w", err)
	}
	defer os.Remove(l.Addr().String())
	late := clock.System().NewTimer(limit)
	go func() {
		<-late.C()
		l.Close()
	}()
	next, err := l.Accept()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("keep sockets: %w", err)
	}
	defer next.Close()
	return sendSockets(next.(*net.UnixConn), n)
}

// sendSockets sends the sockets of this process.
func sendSockets(to *net.UnixConn, n int) error {
	var all []int
	for i := range n {
		all = append(all, controlFD+1+i)
	}
	for some := range slices.Chunk(all, socketsPerMessage) {
		if _, _, err := to.WriteMsgUnix([]byte{0}, unix.UnixRights(some...), nil); err != nil {
			return fmt.Errorf("keep sockets: %w", err)
		}
	}
	return nil
}

// TakeSockets returns the sockets that a former process left at path, if any.
func TakeSockets(path string) ([]*os.File, error) {
	c, err := net.DialTimeout("unix", path, takeTimeout)
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("take sockets: %w", err)
	}
	defer c.Close()
	if err := c.SetReadDeadline(clock.System().Now().Add(takeTimeout)); err != nil {
		return nil, fmt.Errorf("take sockets: %w", err)
	}
	var out []*os.File
	for {
		some, err := receiveSockets(c.(*net.UnixConn))
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return out, fmt.Errorf("take sockets: %w", err)
		}
		out = append(out, some...)
	}
}

func receiveSockets(from *net.UnixConn) ([]*os.File, error) {
	text, rights := make([]byte, 1), make([]byte, unix.CmsgSpace(4*socketsPerMessage))
	read, n, _, _, err := from.ReadMsgUnix(text, rights)
	if err != nil {
		return nil, err
	}
	if read == 0 {
		return nil, io.EOF
	}
	messages, err := unix.ParseSocketControlMessage(rights[:n])
	if err != nil {
		return nil, err
	}
	var out []*os.File
	for _, m := range messages {
		fds, err := unix.ParseUnixRights(&m)
		if err != nil {
			return out, err
		}
		for _, fd := range fds {
			out = append(out, os.NewFile(uintptr(fd), "socket"))
		}
	}
	return out, nil
}

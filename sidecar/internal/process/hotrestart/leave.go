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

// KeepArgument is the first argument of the process that Leave starts. A program that calls
// Leave must call Keep with the other arguments.
const KeepArgument = "--keep-socket"

// Descriptors of the process that keeps sockets: the one where the next process asks for them,
// and then the sockets.
const doorDescriptor = 3

const (
	// takeTimeout bounds the wait for a process that keeps sockets.
	takeTimeout = 5 * time.Second
	// batch is how many sockets go into one message. Linux allows 253 (SCM_MAX_FD).
	batch = 200
)

// Leave starts a process that keeps the sockets open until Take is called with the same path, at
// most for the time limit. The path must be in a private directory.
func Leave(path string, sockets []*os.File, limit time.Duration) error {
	if err := os.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("leave sockets: %w", err)
	}
	// The door is made here, so that the next process finds it whenever it starts.
	door, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		return fmt.Errorf("leave sockets: %w", err)
	}
	defer door.Close()
	door.SetUnlinkOnClose(false)
	passed, err := door.File()
	if err != nil {
		return fmt.Errorf("leave sockets: %w", err)
	}
	defer passed.Close()
	cmd := exec.Command("/proc/self/exe", KeepArgument, limit.String(), strconv.Itoa(len(sockets)))
	cmd.ExtraFiles = append([]*os.File{passed}, sockets...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C is not for it
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("leave sockets: %w", err)
	}
	return cmd.Process.Release()
}

// Keep is the work of the process that Leave starts. It returns when the sockets were taken, or
// after the time limit.
func Keep(args []string) error {
	if len(args) != 2 {
		return errors.New("keep sockets: needs a time limit and a number")
	}
	limit, err := time.ParseDuration(args[0])
	if err != nil {
		return fmt.Errorf("keep sockets: %w", err)
	}
	n, err := strconv.Atoi(args[1])
	if err != nil {
		return fmt.Errorf("keep sockets: %w", err)
	}
	l, err := net.FileListener(os.NewFile(doorDescriptor, "door"))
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
	return pass(next.(*net.UnixConn), n)
}

// pass sends the sockets of this process.
func pass(to *net.UnixConn, n int) error {
	var all []int
	for i := range n {
		all = append(all, doorDescriptor+1+i)
	}
	for some := range slices.Chunk(all, batch) {
		if _, _, err := to.WriteMsgUnix([]byte{0}, unix.UnixRights(some...), nil); err != nil {
			return fmt.Errorf("keep sockets: %w", err)
		}
	}
	return nil
}

// Take returns the sockets that a former process left at path, if any.
func Take(path string) ([]*os.File, error) {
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
		some, err := receive(c.(*net.UnixConn))
		if errors.Is(err, io.EOF) {
			return out, nil
		}
		if err != nil {
			return out, fmt.Errorf("take sockets: %w", err)
		}
		out = append(out, some...)
	}
}

func receive(from *net.UnixConn) ([]*os.File, error) {
	text, rights := make([]byte, 1), make([]byte, unix.CmsgSpace(4*batch))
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

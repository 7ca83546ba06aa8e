//go:build linux

package cijob

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// process is the start of /proc/PID/stat; see proc(5).
type process struct {
	pid, parent, group, session int
	name                        string
}

func readProcess(pid int) (process, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return process{}, err
	}
	start, end := bytes.IndexByte(stat, '('), bytes.LastIndexByte(stat, ')') // the name may contain both
	if start < 0 || end < start {
		return process{}, fmt.Errorf("process %d: unreadable stat", pid)
	}
	p, state := process{pid: pid, name: string(stat[start+1 : end])}, ""
	_, err = fmt.Sscan(string(stat[end+1:]), &state, &p.parent, &p.group, &p.session)
	return p, err
}

// hasVariable reports whether the process was started with this variable. It is false for one of another user.
func (p process) hasVariable(name string) bool {
	environ, _ := os.ReadFile(fmt.Sprintf("/proc/%d/environ", p.pid)) // empty after an error
	return bytes.Contains(append([]byte{0}, environ...), []byte("\x00"+name+"="))
}

// isShell looks at the executable, because a script gives its own name to the process.
func (p process) isShell() bool {
	path, _ := os.Readlink(fmt.Sprintf("/proc/%d/exe", p.pid)) // empty after an error
	return slices.Contains([]string{"bash", "dash", "sh", "ash", "busybox", "zsh"}, filepath.Base(strings.TrimSuffix(path, " (deleted)")))
}

// pidfd refers to one process, also after its id is used again.
type pidfd int32

func openPidfd(pid int) (pidfd, error) {
	fd, err := unix.PidfdOpen(pid, 0)
	return pidfd(fd), err
}

// Timeouts of pollExit.
const (
	noWait    = 0
	noTimeout = -1
)

// pollExit reports whether the process has ended.
func (fd pidfd) pollExit(timeout int) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, timeout)
		if !errors.Is(err, unix.EINTR) {
			return err == nil && n > 0
		}
	}
}

package observe

import (
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
)

// Program returns the path of what a process runs. It is "" for one that has ended, or belongs to another user.
func Program(pid int) string {
	path, _ := os.Readlink(procDir(pid) + "/exe")
	return strings.TrimSuffix(path, " (deleted)") // an upgrade may have replaced the file
}

// IsShell looks at the program, because a script gives its own name to the process.
func IsShell(pid int) bool {
	shells := []string{"sh", "ash", "bash", "busybox", "dash", "ksh", "ksh93", "mksh", "zsh"}
	return slices.Contains(shells, filepath.Base(Program(pid)))
}

// CommandLine returns the arguments of a process, each followed by a NUL. It is "" for one that has ended.
func CommandLine(pid int) string {
	line, _ := os.ReadFile(procDir(pid) + "/cmdline")
	return string(line)
}

// IsOwnProgramPID1 reports whether the first process of this PID namespace has the command line of this one.
// Unlike its program, that can be read of a process that is not dumpable.
func IsOwnProgramPID1() bool {
	first := CommandLine(1)
	return first != "" && first == CommandLine(os.Getpid())
}

// HasSocket reports whether a process has the socket with this inode open. It is false for one that has
// ended, or belongs to another user.
func HasSocket(pid int, inode uint32) bool {
	wanted := fmt.Sprintf("socket:[%d]", inode)
	for _, target := range Descriptors(pid) {
		if target == wanted {
			return true
		}
	}
	return false
}

// DeniesInspection reports whether this process may not read the descriptors of another one. Without a
// capability, that needs the same user and the same primary group (ptrace(2), "Ptrace access mode checking").
func DeniesInspection(pid int) bool {
	_, err := os.Readlink(procDir(pid) + "/root")
	return errors.Is(err, fs.ErrPermission)
}

// Descriptors yields the link in /proc of each descriptor of a process, with its target. It yields none for a
// process that has ended, or belongs to another user.
func Descriptors(pid int) iter.Seq2[string, string] {
	return func(yield func(link, target string) bool) {
		dir := procDir(pid) + "/fd/"
		entries, _ := os.ReadDir(dir)
		for _, e := range entries {
			target, err := os.Readlink(dir + e.Name()) // it may have been closed
			if err == nil && !yield(dir+e.Name(), target) {
				return
			}
		}
	}
}

// CatchesSignal reports whether a process has a handler for sig.
func CatchesSignal(pid int, sig syscall.Signal) bool { return isInSignalSet(pid, "SigCgt:", sig) }

func IgnoresSignal(pid int, sig syscall.Signal) bool { return isInSignalSet(pid, "SigIgn:", sig) }

// isInSignalSet reads a field of proc_pid_status(5). It is false for a process that has ended.
func isInSignalSet(pid int, field string, sig syscall.Signal) bool {
	status, _ := os.ReadFile(procDir(pid) + "/status")
	for line := range strings.Lines(string(status)) {
		if text, ok := strings.CutPrefix(line, field); ok {
			mask, err := strconv.ParseUint(strings.TrimSpace(text), 16, 64)
			return err == nil && mask&(1<<(sig-1)) != 0
		}
	}
	return false
}

package supervise

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
)

// thread is a snapshot of proc_pid_stat(5).
type thread struct {
	dir   string // in /proc
	state string
	flags string
}

// exitingFlag is PF_EXITING of the kernel.
const exitingFlag = 0x4

// allThreads reports whether each thread of a process matches, or is gone.
func allThreads(pid int, matches func(thread) bool) bool {
	for _, id := range listProcIDs(fmt.Sprintf("/proc/%d/task", pid)) {
		dir := fmt.Sprintf("/proc/%d/task/%d", pid, id)
		stat, err := os.ReadFile(dir + "/stat")
		if err != nil {
			continue // it has ended
		}
		text := string(stat)
		fields := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
		if len(fields) < 7 || !matches(thread{dir: dir, state: fields[0], flags: fields[6]}) {
			return false
		}
	}
	return true
}

func (t thread) isDead() bool { return t.state == "Z" || t.state == "X" }

// isExiting is also true for a dead thread.
func (t thread) isExiting() bool {
	flags, err := strconv.ParseUint(t.flags, 10, 64)
	return t.isDead() || err == nil && flags&exitingFlag != 0
}

// isPaused is true for a parent in vfork, as in the cgroup freezer. It handles SIGSTOP only after its
// child has called exec, which a stopped child never does.
func (t thread) isPaused() bool {
	return t.state == "T" || t.state == "t" || t.isDead() || t.state == "D" && t.isWaitingInVfork()
}

// isWaitingInVfork returns false if the kernel does not say where the thread sleeps. The name of
// the function depends on the kernel's version, and on what its compiler has inlined.
func (t thread) isWaitingInVfork() bool {
	wchan, _ := os.ReadFile(t.dir + "/wchan") // not readable for a process of another user
	function, _, _ := strings.Cut(string(wchan), ".")
	return slices.Contains([]string{"wait_for_vfork_done", "kernel_clone", "_do_fork"}, function)
}

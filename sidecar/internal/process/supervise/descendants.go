package supervise

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// descendants lists the children of a process, theirs, and so on, as /proc
// shows them at this moment. What forks while it looks is found by the next
// look. It leaves out the processes in except, with all below them.
func descendants(pid int, except []int) []int {
	return below(pid, children(except))
}

// children lists the children of every process, without those in except.
func children(except []int) map[int][]int {
	parents := map[int][]int{}
	for _, child := range numbered("/proc") {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", child))
		if err != nil {
			continue // it ended
		}
		if parent, err := parentOf(string(text)); err == nil && !slices.Contains(except, child) {
			parents[parent] = append(parents[parent], child)
		}
	}
	return parents
}

// earlierChildren lists the children that this process has now. A shell that replaces itself by this
// program leaves some, such as the tee of "> >(tee log)". Most processes have none, and read no /proc.
func earlierChildren() []int {
	var info unix.Siginfo
	if errors.Is(unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil), unix.ECHILD) {
		return nil
	}
	return children(nil)[os.Getpid()]
}

// numbered lists the processes or threads in a directory of /proc.
func numbered(dir string) (ids []int) {
	entries, _ := os.ReadDir(dir) // without /proc, no process is known
	for _, e := range entries {
		if id, err := strconv.Atoi(e.Name()); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// onlyChild reports whether pid is the one child of this process. It reads a list for each thread, so
// its cost does not grow with the processes of the machine. The lists are exact while no child is
// reaped (proc_tid_children(5)), so only the goroutine that reaps may call it. It returns false if
// the kernel has no such lists.
func onlyChild(pid int) bool {
	var own []string
	for _, thread := range numbered("/proc/self/task") {
		list, err := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/children", thread))
		if err != nil {
			return false
		}
		own = append(own, strings.Fields(string(list))...)
	}
	return slices.Equal(own, []string{strconv.Itoa(pid)})
}

// parentOf reads the parent from a process' stat. The name in parentheses may
// hold anything, parentheses too.
func parentOf(stat string) (int, error) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < 2 {
		return 0, strconv.ErrSyntax
	}
	return strconv.Atoi(fields[1])
}

// below collects everything under pid. A pid that was reused during the look
// can make a loop: each is taken once.
func below(pid int, parents map[int][]int) []int {
	var out []int
	seen := map[int]bool{pid: true}
	for next := []int{pid}; len(next) > 0; next = next[1:] {
		for _, child := range parents[next[0]] {
			if !seen[child] {
				seen[child] = true
				out, next = append(out, child), append(next, child)
			}
		}
	}
	return out
}

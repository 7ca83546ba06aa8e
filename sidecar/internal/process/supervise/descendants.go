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

// listDescendants takes a snapshot of /proc. A process that is forked during the scan is found by
// the next one. It leaves out the processes in except, with all below them.
func listDescendants(pid int, except []int) []int {
	return collectDescendants(pid, childrenByParent(except))
}

// childrenByParent lists the children of every process, without those in except.
func childrenByParent(except []int) map[int][]int {
	parents := map[int][]int{}
	for _, child := range listProcIDs("/proc") {
		text, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", child))
		if err != nil {
			continue // it ended
		}
		if parent, err := parseParentPID(string(text)); err == nil && !slices.Contains(except, child) {
			parents[parent] = append(parents[parent], child)
		}
	}
	return parents
}

// listExistingChildren lists the children that this process has now. A shell that replaces itself by this
// program leaves some, such as the tee of "> >(tee log)". Most processes have none, and read no /proc.
func listExistingChildren() []int {
	var info unix.Siginfo
	if errors.Is(unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil), unix.ECHILD) {
		return nil
	}
	return childrenByParent(nil)[os.Getpid()]
}

// listProcIDs lists the processes or threads in a directory of /proc.
func listProcIDs(dir string) (ids []int) {
	entries, _ := os.ReadDir(dir) // without /proc, no process is known
	for _, e := range entries {
		if id, err := strconv.Atoi(e.Name()); err == nil {
			ids = append(ids, id)
		}
	}
	return ids
}

// isOnlyChild reports whether pid is the one child of this process. It reads a list for each thread, so
// its cost does not grow with the processes of the machine. The lists are exact while no child is
// reaped (proc_tid_children(5)), so only the goroutine that reaps may call it. It returns false if
// the kernel has no such lists.
func isOnlyChild(pid int) bool {
	var own []string
	for _, thread := range listProcIDs("/proc/self/task") {
		list, err := os.ReadFile(fmt.Sprintf("/proc/self/task/%d/children", thread))
		if err != nil {
			return false
		}
		own = append(own, strings.Fields(string(list))...)
	}
	return slices.Equal(own, []string{strconv.Itoa(pid)})
}

// parseParentPID reads the parent from a process' stat. The name in parentheses may
// hold anything, parentheses too.
func parseParentPID(stat string) (int, error) {
	fields := strings.Fields(stat[strings.LastIndexByte(stat, ')')+1:])
	if len(fields) < 2 {
		return 0, strconv.ErrSyntax
	}
	return strconv.Atoi(fields[1])
}

// collectDescendants visits each pid once, because a pid that was reused during the scan can make a
// loop.
func collectDescendants(pid int, parents map[int][]int) []int {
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

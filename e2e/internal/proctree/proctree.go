package proctree

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// ListChildren returns the children of a process, with the lowest id first.
func ListChildren(pid int) (children []int) {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", pid)) // the pattern is valid
	for _, file := range files {
		for word := range strings.FieldsSeq(poll.ReadText(file)) {
			child, _ := strconv.Atoi(word) // the kernel has written it
			children = append(children, child)
		}
	}
	slices.Sort(children)
	return children
}

// ListDescendants returns all processes below one, each parent before its children.
func ListDescendants(pid int) (all []int) {
	for _, child := range ListChildren(pid) {
		all = append(all, child)
		all = append(all, ListDescendants(child)...)
	}
	return all
}

// AbortAsGitLab cancels a job as GitLab's Docker executor does. root is process 1 of its container. The newest
// process gets SIGTERM first, and each has six seconds to end.
func AbortAsGitLab(root int) {
	pids := append(ListDescendants(root), root)
	innerIDs := map[int]int{} // the ids of the machine may have wrapped around
	for _, pid := range pids {
		innerIDs[pid] = readInnerID(pid)
	}
	slices.SortFunc(pids, func(a, b int) int { return innerIDs[b] - innerIDs[a] })
	for _, pid := range pids {
		_ = syscall.Kill(pid, syscall.SIGTERM) // it may have ended
		poll.Until(6*time.Second, time.Second, func() bool { return syscall.Kill(pid, 0) != nil })
	}
}

// readInnerID returns the id of a process in its own namespace, or 0 if it has ended.
func readInnerID(pid int) (id int) {
	for line := range strings.Lines(poll.ReadText(fmt.Sprintf("/proc/%d/status", pid))) {
		if strings.HasPrefix(line, "NSpid:") {
			ids := strings.Fields(line)
			id, _ = strconv.Atoi(ids[len(ids)-1]) // the kernel has written it
		}
	}
	return id
}

// AbortAsJenkins sends SIGTERM to a tree of processes. Children come before their parent, and each has a moment to
// end. So a script can exit before its `forgeyard run` learns of the abort.
func AbortAsJenkins(root int) {
	abortFromLeaves(root, time.Now().Add(5*time.Second))
}

func abortFromLeaves(pid int, deadline time.Time) {
	// The newest comes first. The watcher of a run's cgroup ignores SIGTERM, and would use up the time of the abort.
	for _, child := range slices.Backward(ListChildren(pid)) {
		abortFromLeaves(child, deadline)
	}
	_ = syscall.Kill(pid, syscall.SIGTERM) // it may have ended
	pause := 10 * time.Millisecond
	for syscall.Kill(pid, 0) == nil && time.Now().Before(deadline) {
		<-time.After(pause) // an input of the test: with faster polls, the signal would reach the run before its release
		pause = min(2*pause, time.Second)
	}
}

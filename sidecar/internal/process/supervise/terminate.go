package supervise

import (
	"bufio"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// Terminate sends TERM to all processes. Call it again until Done is closed: a process can miss a
// signal that arrives while it starts another program, and new processes have not got one. A
// program that handles TERM gets it only once, because many take the second one as an order to
// stop without tidying up.
func (g *Group) Terminate() {
	told := map[int]string{}
	for _, pid := range g.RemainingPIDs() {
		program, handles := inspectTermHandler(pid)
		if !handles || g.terminated[pid] != program {
			_ = unix.Kill(pid, unix.SIGTERM) // it may have ended in between
		}
		told[pid] = program
	}
	g.terminated = told
	g.resumeIfAwaitingTerminal()
}

// inspectTermHandler returns the program that a process runs, and whether it has a handler for TERM.
func inspectTermHandler(pid int) (program string, handles bool) {
	program, _ = os.Readlink(fmt.Sprintf("/proc/%d/exe", pid)) // it may have ended, or belong to another user
	status, err := os.Open(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return program, false
	}
	defer status.Close()
	for lines := bufio.NewScanner(status); lines.Scan(); {
		if mask, ok := strings.CutPrefix(lines.Text(), "SigCgt:"); ok {
			caught, err := strconv.ParseUint(strings.TrimSpace(mask), 16, 64)
			return program, err == nil && caught&(1<<(unix.SIGTERM-1)) != 0
		}
	}
	return program, false
}

package chaos_test

import (
	"fmt"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// withOwnProcesses starts a command in a PID namespace, so a search finds only the processes of this test, and
// none outlives it. The shell is process 1, and reaps the orphans.
var withOwnProcesses = []string{"unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "bash", "-c", `"$@"; exit`, "bash"}

// findProcesses returns those that have the text in one of their files below /proc.
func findProcesses(file, text string) (pids []int) {
	folders, _ := filepath.Glob("/proc/[0-9]*") // the pattern is valid
	for _, folder := range folders {
		pid, _ := strconv.Atoi(filepath.Base(folder)) // it is a number
		if processHas(pid, file, text) {
			pids = append(pids, pid)
		}
	}
	return pids
}

func processHas(pid int, file, text string) bool {
	return strings.Contains(poll.ReadText(fmt.Sprintf("/proc/%d/%s", pid, file)), text)
}

// hasRemoteCommand reports whether web1 runs a command whose arguments have the text.
func hasRemoteCommand(text string) bool {
	hasText := func(pid int) bool { return processHas(pid, "cmdline", text) }
	return slices.ContainsFunc(findProcesses("environ", "SSH_CONNECTION="), hasText)
}

func signalAll(sig syscall.Signal, pids ...int) {
	for _, pid := range pids {
		_ = syscall.Kill(pid, sig) // it may have ended
	}
}

package joblog

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// githubRunner is the name of the process that starts the steps of a job, and reads their output.
const githubRunner = "Runner.Worker"

// Mask makes GitHub hide a secret in the rest of the log. The command for that contains the secret. So
// Mask writes nothing unless the runner itself reads standard error, and not a file or a `tee`.
func (l Log) Mask(secret string) { l.maskIfRunnerReads(githubRunner, os.Getppid(), secret) }

// maskIfRunnerReads looks for the runner among a process and its ancestors.
func (l Log) maskIfRunnerReads(runner string, pid int, secret string) {
	out, isFile := l.out.(*os.File)
	if l.system != github || !isFile || secret == "" {
		return
	}
	for pid > 0 {
		name, parent := readProcessNameAndParent(pid)
		if name == runner && hasPipeReadEnd(pid, out) {
			// A command counts only at the start of a line, and the line before may be unfinished.
			fmt.Fprintf(out, "\n::add-mask::%s\n", escapeForGitHub(secret))
			return
		}
		pid = parent
	}
}

// readProcessNameAndParent returns the name and the parent of a process, or nothing (proc_pid_stat(5)).
func readProcessNameAndParent(pid int) (name string, parent int) {
	raw, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	stat := string(raw)
	from, to := strings.IndexByte(stat, '('), strings.LastIndexByte(stat, ')')
	fields := strings.Fields(stat[to+1:])
	if from < 0 || len(fields) < 2 {
		return "", 0
	}
	parent, _ = strconv.Atoi(fields[1])
	return stat[from+1 : to], parent
}

// hasPipeReadEnd reports whether a process has the reading end of a pipe. The permissions of a link in
// /proc/PID/fd are the mode in which the descriptor was opened (proc_pid_fd(5)).
func hasPipeReadEnd(pid int, pipe *os.File) bool {
	own, err := pipe.Stat()
	if err != nil || own.Mode()&os.ModeNamedPipe == 0 {
		return false
	}
	links, _ := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid)) // the pattern is valid
	for _, path := range links {
		link, linkErr := os.Lstat(path)
		target, err := os.Stat(path)
		if linkErr == nil && err == nil && link.Mode()&0o400 != 0 && os.SameFile(own, target) {
			return true
		}
	}
	return false
}

package shell

import (
	"fmt"
	"syscall"
)

// ExitOfSignal is what a shell adds to the number of the signal that has ended a command.
const ExitOfSignal = 128

// CodeOfSignal returns the exit code of a command that s has ended.
func CodeOfSignal(s syscall.Signal) int { return ExitOfSignal + int(s) }

// ExitCode returns the exit code of a command that has ended with status.
func ExitCode(status syscall.WaitStatus) int {
	if status.Signaled() {
		return CodeOfSignal(status.Signal())
	}
	return status.ExitStatus()
}

// Find returns the file of a command. Its error names the command, and says why that cannot be started.
func Find(name string) (string, error) {
	path, err := findFile(name)
	if err != nil {
		return "", fmt.Errorf("start %s: %w", name, err)
	}
	return path, nil
}

// AsScript returns the command for a file whose start has failed with ENOEXEC. As with execvp(3), a file that is no
// program and does not begin with "#!" is a script for /bin/sh.
func AsScript(path string, arguments []string) []string {
	return append([]string{"/bin/sh", "--", path}, arguments...)
}

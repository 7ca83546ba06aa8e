//go:build linux

package cijob

import (
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// hasVariable reports whether a process was started with this variable. It is false for one of another user.
func hasVariable(pid int, name string) bool {
	return slices.ContainsFunc(observe.Environment(pid), func(entry string) bool { return strings.HasPrefix(entry, name+"=") })
}

// isSubshell reports whether a process is a fork of a shell.
func isSubshell(s observe.Stat) bool { return s.IsForkWithoutExec() && observe.IsShell(s.PID) }

// isSelfInBackground reports whether this process was started with "&". A shell then ignores INT and QUIT for it
// (POSIX, Shell Command Language, "Signals and Error Handling").
func isSelfInBackground() bool { return signal.Ignored(syscall.SIGINT) && !topShellIgnoresInterrupt() }

// isBackgroundShell reports whether a process is a shell that was started with "&". Its commands do not always
// show that: bash and timeout(1) give them the default signals again.
func isBackgroundShell(s observe.Stat) bool {
	return hasBackgroundSignals(s) && !topShellIgnoresInterrupt()
}

// topShellIgnoresInterrupt reports whether the outermost shell of a GitLab script ignores INT. All its processes
// inherit that, so it shows no "&". The Kubernetes executor starts each script that way.
func topShellIgnoresInterrupt() bool {
	self, err := observe.ReadStat(os.Getpid())
	if err != nil || !hasVariable(self.PID, gitLabVariable) {
		return false
	}
	ignores := false
	for child := self; child.Parent > 1; { // process 1 has only adopted the script
		parent, err := observe.ReadStat(child.Parent)
		if err != nil || parent.Session != self.Session || !isOfScript(parent) {
			break
		}
		if observe.IsShell(parent.PID) {
			ignores = observe.IgnoresSignal(parent.PID, syscall.SIGINT)
		}
		child = parent
	}
	return ignores
}

// hasBackgroundSignals reports whether a process is a shell that ignores what it would after "&".
func hasBackgroundSignals(s observe.Stat) bool {
	if isSubshell(s) { // bash handles INT in a function, and for a trap
		return observe.IgnoresSignal(s.PID, syscall.SIGQUIT)
	}
	return observe.IsShell(s.PID) && observe.IgnoresSignal(s.PID, syscall.SIGINT) // any bash ignores QUIT
}

// stepMembership returns a predicate for the processes of the step that self runs in. It is nil outside a
// job, and where the runner signals each process itself, as those of Buildkite and Jenkins do.
func stepMembership(p cli.Process, self observe.Stat) func(observe.Stat) bool {
	for _, name := range []string{"GITHUB_ACTIONS", "TF_BUILD"} {
		if strings.EqualFold(p.Env(name, ""), "true") { // a step shares the process group of the runner, which lacks the variable
			return func(other observe.Stat) bool { return other.Session == self.Session && hasVariable(other.PID, name) }
		}
	}
	if IsGitLab(p) { // the script sets its variables itself, and has a process group of its own
		return func(other observe.Stat) bool { return other.Group == self.Group }
	}
	return nil
}

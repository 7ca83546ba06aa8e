//go:build linux

package cijob

import (
	"fmt"
	"os"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
)

// gitLabScript is the part of a job's script that leads to this process.
type gitLabScript struct {
	// top is the script's shell, or the program that has replaced it. After the end of a job, it can also be
	// what the script has left behind.
	top observe.Stat
	// below has the other processes, down to this one.
	below []observe.Stat
}

// findGitLabScript follows the parents of this process within its session, for as long as they are subshells
// or were started with the job's variables. It finds none for a process in the background.
func findGitLabScript() (script gitLabScript, found bool) {
	self, err := observe.ReadStat(os.Getpid())
	if err != nil || isSelfInBackground() {
		return gitLabScript{}, false
	}
	script.top = self
	for {
		parent, err := observe.ReadStat(script.top.Parent)
		if err != nil || parent.Session != self.Session || !isOfScript(parent) {
			return script, !slices.ContainsFunc(script.below, script.isInBackground)
		}
		script.below = append(script.below, script.top)
		script.top = parent
	}
}

// isInBackground is hasBackgroundSignals, also below a launcher that ignores QUIT. Every shell ignores it then, so it
// shows no "&". The script's shell is known by the runner's trap for TERM, which a subshell does not inherit.
func (s gitLabScript) isInBackground(shell observe.Stat) bool {
	hasRunnersTrap := observe.CatchesSignal(s.top.PID, syscall.SIGTERM) && isLogPipe(fmt.Sprintf("/proc/%d/fd/2", s.top.PID))
	if hasRunnersTrap && observe.IgnoresSignal(s.top.PID, syscall.SIGQUIT) && isSubshell(s.top) {
		return observe.IsShell(shell.PID) && observe.IgnoresSignal(shell.PID, syscall.SIGINT)
	}
	return hasBackgroundSignals(shell)
}

// isLogPipe reports whether the link of a descriptor leads to a pipe, as that of a job's log does.
func isLogPipe(link string) bool {
	log, err := os.Stat(link)
	return err == nil && log.Mode().Type() == os.ModeNamedPipe
}

func isOfScript(s observe.Stat) bool { return isSubshell(s) || hasVariable(s.PID, gitLabVariable) }

// findOuterShell returns the session leader, if that is the shell which waits for the script. It returns
// none inside another wrapper, which passes the signal on.
func (s gitLabScript) findOuterShell() (shell stepShell, found bool) {
	leader, err := observe.Identify(s.top.Session)
	isOuterShell := err == nil && s.top.Parent == leader.PID && observe.IsShell(leader.PID)
	if !isOuterShell || s.isInsideWrapper() {
		return stepShell{}, false
	}
	return stepShell{shell: leader, command: s.top.Process()}, true
}

// runnerName is the process name of GitLab's runner.
const runnerName = "gitlab-runner"

// findRunner returns the runner above this process. It finds none from inside a container.
func findRunner() (runner stepShell, found bool) {
	process, err := observe.ReadStat(os.Getpid())
	self := process.Process()
	for err == nil && process.Name != runnerName {
		process, err = observe.ReadStat(process.Parent)
	}
	return stepShell{shell: process.Process(), command: self}, err == nil
}

func (s gitLabScript) isInsideWrapper() bool {
	isWrapper := func(other observe.Stat) bool { return other.PID != os.Getpid() && other.Name == wrapperName }
	return isWrapper(s.top) || slices.ContainsFunc(s.below, isWrapper)
}

// hasLostOuterShell reports whether the script has outlived the shell that su has started for it.
func (s gitLabScript) hasLostOuterShell() bool {
	// Without su, a job has a group of its own in the runner's session, whose leader says nothing about the job.
	isInLeadersGroup := s.top.Group == s.top.Session
	if !isInLeadersGroup || !s.isTopScriptShell() || s.hasOtherParentInSession() {
		return false
	}
	leader, _ := observe.Identify(s.top.Session) // the kernel does not reuse the pid while the session exists
	// The script is read last, because it ends before its outer shell in a healthy job.
	return leader.HasBegunToExit() && s.top.Process().State() == observe.Alive
}

// cancelFileVariable is set by the component lease.yml, which stops its script after a cancel. It names a file, which
// exists once that has happened. Users have copies of that component, which no upgrade replaces, so this stays for good.
const cancelFileVariable = cli.OwnPrefix + "CANCEL_FILE"

// stopForComponent sends SIGTERM to a cancelled script, if the component would do so a moment later. It reports
// whether it has. So the script gets that signal before its next line starts a run, and before a trap starts a cleanup.
func (s gitLabScript) stopForComponent(p cli.Process) bool {
	path := p.Env(cancelFileVariable, "")
	if path == "" || s.isInsideWrapper() || !s.hasLostOuterShell() {
		return false
	}
	file, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o644)
	if err != nil { // the script was stopped already, or the component has to do it
		return false
	}
	file.Close()
	return syscall.Kill(-s.top.Group, syscall.SIGTERM) == nil
}

// isTopScriptShell tells the script's shell from an orphan that a healthy job has left behind.
func (s gitLabScript) isTopScriptShell() bool {
	if s.top.PID == os.Getpid() {
		return hasReplacedScriptShell()
	}
	return isSubshell(s.top) && !s.isInBackground(s.top) && !hasVariable(s.top.PID, gitLabVariable)
}

// hasOtherParentInSession is true below an outer shell that does not lead the session. getsid also answers
// for a process that /proc hides.
func (s gitLabScript) hasOtherParentInSession() bool {
	session, err := unix.Getsid(s.top.Parent)
	return err == nil && session == s.top.Session && s.top.Parent != session
}

// hasReplacedScriptShell tells `exec forgeyard` from a process that a launcher has left behind. That one has not
// waited for commands, whose usage outlasts exec (getrusage(2)). A daemon may have, but it has closed the
// pipe of the job's log. Call it before this process starts any child.
func hasReplacedScriptShell() bool {
	var children unix.Rusage
	err := unix.Getrusage(unix.RUSAGE_CHILDREN, &children)
	hasRunCommands := err == nil && children.Minflt > 0
	return hasRunCommands && isLogPipe("/proc/self/fd/2")
}

// dropRepeatedTerm passes on all signals but the second SIGTERM, if this process has sent itself one of the two.
// The component lease.yml signals the whole script when it notices the same cancel.
func dropRepeatedTerm(received <-chan os.Signal, hasTerminatedSelf func() bool) chan os.Signal {
	passed := make(chan os.Signal, cap(received))
	go func() {
		terms := 0
		for s := range received {
			if s == syscall.SIGTERM {
				terms++
			}
			isRepeat := s == syscall.SIGTERM && terms == 2 && hasTerminatedSelf()
			if !isRepeat {
				passed <- s
			}
		}
	}()
	return passed
}

// IsGitLabContainer reports whether p may run under the Docker executor of GitLab. No variable names the executor,
// but the shell and ssh executors set CI_SHARED_ENVIRONMENT.
func IsGitLabContainer(p cli.Process) bool {
	return IsGitLab(p) && p.Env("CI_SHARED_ENVIRONMENT", "") != "true"
}

package supervise

import (
	"errors"
	"os"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/shell"
)

// ErrOrphaned says that the outer supervisor was gone before the command
// started.
var ErrOrphaned = errors.New("supervise: the outer supervisor is gone")

// interruptNotice is the real-time signal by which an inner supervisor tells the outer one of an INT. A Go
// program that does not ask for it ignores it.
const interruptNotice = syscall.Signal(62)

// Inner runs a command for an outer supervisor, the process outer, which
// started this one with a death signal of TERM. When that one dies, even by
// kill -9, everything that the command started ends; when this one dies, the
// outer one becomes the parent of what is left, and ends it. It returns the
// command's code once the command itself has ended; what the command left is
// the outer one's.
func Inner(outer int, s Spec) (int, error) {
	// The command is in our group, and gets every signal itself.
	signals := make(chan os.Signal, 16)
	signal.Notify(signals, append(Signals(), syscall.SIGTERM)...) // TERM also tells of the outer one's death
	defer signal.Stop(signals)
	return runInner(outer, s, signals)
}

// runInner is Inner with its signals. One that comes before the command has started ends the start; one
// that comes during the start is handed on, because the command may have missed it.
func runInner(outer int, s Spec, signals <-chan os.Signal) (int, error) {
	if os.Getppid() != outer {
		return 0, ErrOrphaned
	}
	select {
	case early := <-signals:
		return shell.CodeOfSignal(early.(syscall.Signal)), nil
	default:
	}
	if s.InheritedFD != 0 {
		unix.CloseOnExec(int(s.InheritedFD))
	}
	s.SameGroup = true
	g, err := startWithShellFallback(s)
	if err != nil {
		return 0, err
	}
	for during := len(signals); during > 0 && os.Getppid() == outer; during-- {
		got := <-signals
		sendSignal(got.(syscall.Signal), g.pid)
		reportIfInterrupt(outer, got)
	}
	for {
		select {
		case <-g.Exited():
			if os.Getppid() != outer { // its death sends HUP to a stopped command, which may end before TERM is read
				g.Kill()
			}
			if takeLateInterrupt(signals) {
				_ = unix.Kill(outer, interruptNotice) // it may have died
			}
			if g.Interrupted() { // the outer one has to know
				DieOfInterrupt()
			}
			return g.Code(), nil
		case got := <-signals:
			if os.Getppid() != outer {
				g.Kill()
				return shell.CodeOfSignal(syscall.SIGKILL), nil
			}
			reportIfInterrupt(outer, got)
		}
	}
}

func reportIfInterrupt(outer int, got os.Signal) {
	if got == syscall.SIGINT {
		_ = unix.Kill(outer, interruptNotice) // if it has died just now, TERM tells of that
	}
}

// takeLateInterrupt reports whether an INT is waiting. The command can end of it before this process reads it.
func takeLateInterrupt(signals <-chan os.Signal) bool {
	flush := make(chan os.Signal, 1)
	signal.Notify(flush, syscall.SIGWINCH)
	signal.Stop(flush) // it returns when the runtime has delivered all signals that it has caught
	for len(signals) > 0 {
		if <-signals == syscall.SIGINT {
			return true
		}
	}
	return false
}

// startWithShellFallback finds and starts the command, which may be a script without "#!".
func startWithShellFallback(s Spec) (g *Group, err error) {
	if s.Path, err = shell.Find(s.Args[0]); err != nil {
		return nil, err
	}
	if g, err = Start(s); !errors.Is(err, unix.ENOEXEC) {
		return g, err
	}
	s.Args = shell.AsScript(s.Path, s.Args[1:])
	s.Path = s.Args[0]
	return Start(s)
}

package resethook

import (
	"errors"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// SuperviseCommand is how a program is told to call Supervise: its first
// argument.
const SuperviseCommand = "supervise-hook"

// self is the program that runs, also when its file was replaced by an upgrade.
const self = "/proc/self/exe"

// watchWord and a directory are the arguments of a supervisor's watcher.
const watchWord = "watch"

// errUse says that Supervise was not called by a Cleaner.
var errUse = errors.New("cleaner: a supervisor's arguments are a pid and a command")

// Supervise is the work of a process of its own: it runs a hook for the Cleaner
// in the process that args begin with, and returns its exit code when nothing is
// left of it. TERM ends everything, and so does the Cleaner's death: two hooks at
// one device could break it.
func Supervise(args, environ []string) (int, error) {
	if len(args) == 2 && args[0] == watchWord {
		return 0, supervise.Watch(args[1])
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	defer signal.Stop(signals)
	if len(args) < 2 {
		return 0, errUse
	}
	if parent, err := strconv.Atoi(args[0]); err != nil || parent != os.Getppid() {
		return 0, errors.Join(errUse, err)
	}
	g, err := supervise.Start(supervise.Spec{
		Args: args[1:], Env: environ, Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Watcher: []string{self, SuperviseCommand, watchWord},
	})
	if err != nil {
		return 0, err
	}
	select {
	case <-g.Exited():
	case <-signals:
	}
	g.Kill() // what it left behind, too
	return g.Code(), nil
}

package resethook

import (
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// SuperviseCommand is how a program is told to call Supervise: its first
// argument.
const SuperviseCommand = "supervise-hook"

// selfExe is the program that runs, also when its file was replaced by an upgrade.
const selfExe = "/proc/self/exe"

// watchArgument and a directory are the arguments of a supervisor's watcher.
const watchArgument = "watch"

// errUsage says that Supervise was not called by a Runner.
var errUsage = errors.New("resethook: a supervisor's arguments are a pid and a command")

// Supervise is the main function of the supervisor process. args are the pid of the Runner's
// process and the hook. It returns the hook's exit code when none of its processes is left. TERM
// kills them all, and so does the death of the Runner's process, because two hooks at one device
// could break it.
func Supervise(args, environ []string) (int, error) {
	// The next sidecar finds this process by its environment, and through it a hook that has dropped its own.
	// It has no secret that the hook lacks.
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 1, 0, 0, 0); err != nil {
		return 0, fmt.Errorf("let the sidecar inspect the supervisor of the hook: %w", err)
	}
	if len(args) == 2 && args[0] == watchArgument {
		return 0, supervise.Watch(args[1])
	}
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGTERM)
	defer signal.Stop(signals)
	if len(args) < 2 {
		return 0, errUsage
	}
	if parent, err := strconv.Atoi(args[0]); err != nil || parent != os.Getppid() {
		return 0, errors.Join(errUsage, err)
	}
	g, err := supervise.Start(supervise.Spec{
		Args:    args[1:],
		Env:     environ,
		Files:   []*os.File{os.Stdin, os.Stdout, os.Stderr},
		Watcher: []string{selfExe, SuperviseCommand, watchArgument},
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

package runsupervisor

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/process/rights"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// The first argument selects the process. During an upgrade, a run can start the
// forgeyard-supervisor of the next version, so other arguments need a new name here.
const (
	InnerCommand    = "supervise-for-run"
	ConfinedCommand = "supervise-for-confined-run"
	JoinedCommand   = "supervise-for-joined-run"
	WatchCommand    = "watch-for-run"
)

// ProcessName is what lists of processes show for the inner supervisor.
const ProcessName = "forgeyard"

// ExitNotStarted is the exit code of a command that could not start, as in a shell.
const ExitNotStarted = 127

// InnerPrefix begins the command line of each inner supervisor, as /proc has it.
const InnerPrefix = ProcessName + "\x00supervise-for-"

// ErrUsage is returned for arguments that no run passes.
var ErrUsage = errors.New("is started by `forgeyard run`")

// InnerArguments returns the command line of an inner supervisor of this process.
func InnerArguments(keep uintptr, command []string) []string {
	return append([]string{ProcessName, InnerCommand, strconv.Itoa(os.Getpid()), strconv.Itoa(int(keep))}, command...)
}

// StandardFiles are those that a command inherits.
func StandardFiles() []*os.File { return []*os.File{os.Stdin, os.Stdout, os.Stderr} }

// mainFunc takes the arguments after the first, and blocks until the work of its process has ended. It returns the exit
// code, also with an error.
type mainFunc func(args, env []string) (code int, err error)

// ExitIfStartedByRun does not return if the first argument selects one of the processes of this package.
func ExitIfStartedByRun(args []string) {
	mains := map[string]mainFunc{
		InnerCommand:    runPlain,
		ConfinedCommand: runConfined,
		JoinedCommand:   runJoined,
		WatchCommand:    runWatcher,
	}
	if len(args) < 2 || mains[args[1]] == nil {
		return
	}
	code, err := mains[args[1]](args[2:], os.Environ())
	if err != nil {
		fmt.Fprintln(os.Stderr, "forgeyard:", safetext.Visible(err.Error()))
	}
	os.Exit(code)
}

// runPlain is the inner supervisor of a command that keeps the namespaces of this process.
func runPlain(args, env []string) (code int, err error) {
	return runInner(args, supervise.Spec{Env: env})
}

func runInner(args []string, spec supervise.Spec) (code int, err error) {
	if len(args) < 3 {
		return ExitNotStarted, ErrUsage
	}
	setProcessName(ProcessName)
	outer, err := strconv.Atoi(args[0])
	keep, keepErr := strconv.ParseUint(args[1], 10, 31)
	if err != nil || keepErr != nil {
		return ExitNotStarted, fmt.Errorf("%w: pid %q and descriptor %q must be numbers", ErrUsage, args[0], args[1])
	}
	spec.Args = args[2:]
	spec.Files = StandardFiles()
	spec.InheritedFD = uintptr(keep)
	spec.BeforeStart = rights.ReportThread
	code, err = supervise.Inner(outer, spec)
	switch {
	case errors.Is(err, supervise.ErrOrphaned):
		return ExitNotStarted, nil
	case err != nil:
		return ExitNotStarted, err
	}
	return code, nil
}

// runWatcher ends what is left in a cgroup after the death of its run.
func runWatcher(args, _ []string) (code int, err error) {
	if len(args) != 1 {
		return ExitNotStarted, ErrUsage
	}
	setProcessName(WatchCommand) // `killall forgeyard` spares it
	if err := supervise.Watch(args[0]); err != nil {
		return 1, err
	}
	return 0, nil
}

// setProcessName replaces the name that this process has from the path of its program.
func setProcessName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) } // it works under any name

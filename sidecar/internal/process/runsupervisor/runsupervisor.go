package runsupervisor

import (
	"errors"
	"fmt"
	"os"
	"strconv"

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

// RunInner takes the arguments after InnerCommand, and blocks until the command has ended. It
// returns the exit code for this process, also with an error.
func RunInner(args, env []string) (code int, err error) {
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

// RunWatcher ends what is left in a cgroup after the death of its run.
func RunWatcher(dir string) error {
	setProcessName(WatchCommand) // `killall forgeyard` spares it
	return supervise.Watch(dir)
}

// setProcessName replaces the name that this process has from the path of its program.
func setProcessName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) } // it works under any name

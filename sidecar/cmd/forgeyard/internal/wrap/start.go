//go:build linux

package wrap

import (
	"errors"
	"fmt"
	"os"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/process/confine"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// The other processes of a run are this program again. Their command lines are
// of this program alone, hence hidden.
const (
	superviseName = "supervise-for-run"
	WatchName     = "watch-for-run"
)

// selfExe is this program, also when its file was replaced or removed since it was started.
const selfExe = "/proc/self/exe"

// StartSupervised starts a command below a second process of this program, so that after kill -9 of
// either one, the other ends the command. With a cgroup, a third process does that when both are
// killed. They hold the descriptor keep open until then, unless it is zero.
func StartSupervised(args, env []string, keep uintptr, options ...func(*supervise.Spec)) (*supervise.Group, error) {
	if _, err := supervise.Find(args[0]); err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	spec := supervise.Spec{
		Path: selfExe, Args: append([]string{programName, superviseName, strconv.Itoa(os.Getpid()), strconv.Itoa(int(keep))}, args...), Env: addSidecarToNoProxy(env),
		Files: standardFiles(), Keep: keep, Inner: true, Terminal: true, Watcher: []string{programName, WatchName},
	}
	for _, apply := range options {
		apply(&spec)
	}
	return supervise.Start(spec)
}

// programName is what lists of processes show for the other processes of a run.
const programName = "forgeyard"

// setProcessName replaces the name that this process has from the path of self.
func setProcessName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) } // it works under any name

func standardFiles() []*os.File { return []*os.File{os.Stdin, os.Stdout, os.Stderr} }

// NewSuperviseCommand is the parent of the command.
func NewSuperviseCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: superviseName + " PID DESCRIPTOR COMMAND [ARG ...]", Hidden: true, DisableFlagParsing: true,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) > 0 && confine.IsArgument(args[0]) {
				return enterNetwork(cmd.Context(), a, args)
			}
			if len(args) < 3 {
				return &cli.ExitError{Code: cli.ExitUsage, Text: "is started by `forgeyard run`"}
			}
			setProcessName(programName)
			outer, err := strconv.Atoi(args[0])
			keep, keepErr := strconv.ParseUint(args[1], 10, 31)
			if err := errors.Join(err, keepErr); err != nil {
				return &cli.ExitError{Code: cli.ExitUsage, Text: fmt.Sprintf("pid and descriptor: must be numbers: %v", err)}
			}
			code, err := supervise.Inner(outer, supervise.Spec{Args: args[2:], Env: a.Environ, Files: standardFiles(), Keep: uintptr(keep)})
			switch {
			case errors.Is(err, supervise.ErrOrphaned):
				return &cli.ExitError{Code: cli.ExitNotStarted}
			case err != nil:
				return &cli.ExitError{Code: cli.ExitNotStarted, Text: err.Error()}
			case code == 0:
				return nil
			}
			return &cli.ExitError{Code: code}
		},
	}
}

// NewWatchCommand ends what is left in a cgroup after the death of its run.
func NewWatchCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: WatchName + " DIRECTORY", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			setProcessName(WatchName) // `killall forgeyard` spares it
			return supervise.Watch(args[0])
		},
	}
}

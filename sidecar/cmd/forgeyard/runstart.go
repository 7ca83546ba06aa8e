//go:build linux

package main

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/supervise"
)

// The other processes of a run are this program again. Their command lines are
// of this program alone, hence hidden.
const (
	superviseName = "supervise-for-run"
	watchName     = "watch-for-run"
)

// start starts the command of a run.
func (r *underScope) start(h *client.Hold, parts []client.Part, line *lifeline, signals <-chan os.Signal) (*supervise.Group, error) {
	if err := r.name(h, signals); err != nil {
		return nil, err
	}
	group, err := startBelow(r.args, r.environ(h, parts), line.descriptor())
	if err != nil {
		return nil, err
	}
	r.running(group)
	return group, nil
}

// endFlagsAtCommand makes the first word that is not a flag start the command that cmd runs. All
// words after it belong to that command, with or without "--" before it.
func endFlagsAtCommand(cmd *cobra.Command) {
	cmd.Flags().SetInterspersed(false)
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		return &exitError{code: exitUsage, text: err.Error() + " (flags of the command itself come after its name)"}
	})
}

// self is this program, also when its file was replaced or removed since it was started.
const self = "/proc/self/exe"

// startBelow starts a command below a second process of this program, so that
// kill -9 of one of the two leaves the other to end what was started. With a
// cgroup a third one does that when both are killed. They have keep open until
// then; zero: nothing.
func startBelow(args, env []string, keep uintptr) (*supervise.Group, error) {
	if _, err := exec.LookPath(args[0]); err != nil {
		return nil, fmt.Errorf("start %s: %w", args[0], err)
	}
	return supervise.Start(supervise.Spec{
		Path: self, Args: append([]string{programName, superviseName, strconv.Itoa(os.Getpid()), strconv.Itoa(int(keep))}, args...), Env: pastProxies(env),
		Files: standardFiles(), Keep: keep, Inner: true, Watcher: []string{programName, watchName},
	})
}

// programName is what lists of processes show for the other processes of a run.
const programName = "forgeyard"

// takeName replaces the name that this process has from the path of self.
func takeName(name string) { _ = os.WriteFile("/proc/self/comm", []byte(name), 0) } // it works under any name

func standardFiles() []*os.File { return []*os.File{os.Stdin, os.Stdout, os.Stderr} }

// superviseCommand is the parent of the command.
func (a *app) superviseCommand() *cobra.Command {
	return &cobra.Command{
		Use: superviseName + " PID DESCRIPTOR COMMAND [ARG ...]", Hidden: true, DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error {
			if len(args) < 3 {
				return &exitError{code: exitUsage, text: "is started by `forgeyard run`"}
			}
			takeName(programName)
			outer, err := strconv.Atoi(args[0])
			keep, keepErr := strconv.ParseUint(args[1], 10, 31)
			if err := errors.Join(err, keepErr); err != nil {
				return &exitError{code: exitUsage, text: fmt.Sprintf("pid and descriptor: must be numbers: %v", err)}
			}
			code, err := supervise.Inner(outer, supervise.Spec{Args: args[2:], Env: a.Environ, Files: standardFiles(), Keep: uintptr(keep)})
			switch {
			case errors.Is(err, supervise.ErrOrphaned):
				return &exitError{code: exitNotStarted}
			case err != nil:
				return &exitError{code: exitNotStarted, text: err.Error()}
			case code == 0:
				return nil
			}
			return &exitError{code: code}
		},
	}
}

// watchCommand ends what is left in a cgroup after the death of its run.
func (a *app) watchCommand() *cobra.Command {
	return &cobra.Command{
		Use: watchName + " DIRECTORY", Hidden: true, Args: cobra.ExactArgs(1),
		RunE: func(_ *cobra.Command, args []string) error {
			takeName(watchName) // `killall forgeyard` spares it
			return supervise.Watch(args[0])
		},
	}
}

package main

import (
	"fmt"
	"os"

	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

func main() {
	sshmux.ExecIfWrapper(os.Args)
	toolwrap.ExecIfWrapper(os.Args)
	code, err := runProcess(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "forgeyard:", safetext.Visible(err.Error()))
	}
	os.Exit(code)
}

func runProcess(args []string) (code int, err error) {
	switch {
	case len(args) > 0 && args[0] == runsupervisor.InnerCommand:
		return runsupervisor.RunInner(args[1:], os.Environ())
	case len(args) > 0 && args[0] == runsupervisor.ConfinedCommand:
		return runsupervisor.RunConfined(args[1:], os.Environ())
	case len(args) > 0 && args[0] == runsupervisor.JoinedCommand:
		return runsupervisor.RunJoined(args[1:], os.Environ())
	case len(args) == 2 && args[0] == runsupervisor.WatchCommand:
		if err := runsupervisor.RunWatcher(args[1]); err != nil {
			return 1, err
		}
		return 0, nil
	}
	return 2, fmt.Errorf("forgeyard-supervisor %w", runsupervisor.ErrUsage)
}

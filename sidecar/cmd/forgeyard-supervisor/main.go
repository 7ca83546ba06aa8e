package main

import (
	"fmt"
	"os"

	"github.com/forgeyard/concurrency/sidecar/internal/process/runsupervisor"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sshmux"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

func main() {
	sshmux.ExecIfWrapper(os.Args)
	toolwrap.ExecIfWrapper(os.Args)
	runsupervisor.ExitIfStartedByRun(os.Args)
	fmt.Fprintln(os.Stderr, "forgeyard: forgeyard-supervisor", runsupervisor.ErrUsage)
	os.Exit(2)
}

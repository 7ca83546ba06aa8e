package main

import (
	"os"
	"os/signal"
	"strings"
	"syscall"
	"testing"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/toolwrap"
)

// asProgram makes this binary the program itself, so that signals, exit codes
// and process groups are those of real processes.
const asProgram = "FORGEYARD_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		os.Exit(0)
	}
	toolwrap.ExecIfWrapper(os.Args) // the helper of a wrapper does not inherit asProgram
	exectest.LeaveCI()
	os.Setenv("GORACE", strings.TrimPrefix(quickExit, "GORACE="))
	// A script starts what it puts into the background with INT ignored, and so
	// would be every program of these tests: a signal that is listened to here is
	// not ignored there.
	for _, s := range []os.Signal{syscall.SIGINT, syscall.SIGHUP, syscall.SIGQUIT} {
		if signal.Ignored(s) {
			signal.Notify(make(chan os.Signal, 1), s)
		}
	}
	os.Exit(m.Run())
}

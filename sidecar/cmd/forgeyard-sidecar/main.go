package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/host/sdnotify"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/internal/process/hotrestart"
	"github.com/forgeyard/concurrency/sidecar/internal/process/pid1"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
)

func main() {
	hideFromJobs()
	if slices.Equal(os.Args[1:], []string{watchdog.SelfTestArgument}) {
		exitWithError(watchdog.RunSelfTestChild())
	}
	if len(os.Args) > 1 && os.Args[1] == hotrestart.HolderArgument {
		exitWithError(hotrestart.RunHolder(os.Args[2:]))
	}
	if pid1.Is() { // of a container: the kernel would not kill this process when it is frozen
		code, err := pid1.RunChild(os.Args, os.Environ())
		if err == nil {
			os.Exit(code)
		}
		fmt.Fprintln(os.Stderr, "forgeyard-sidecar:", err) // it serves, and says what does not work
	}
	environ := os.Environ()
	if err := os.Unsetenv(sdnotify.SocketVariable); err != nil { // reset hooks and other children inherit the rest
		exitWithError(err)
	}
	exitWithError(runCLI(context.Background(), os.Args[1:], environ, os.Stdout))
}

// hideFromJobs keeps the other processes of this user and group from the environment, the memory and the
// descriptors of this one (ptrace(2), "Ptrace access mode checking"). A child loses that at its exec.
func hideFromJobs() {
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		fmt.Fprintf(os.Stderr, "forgeyard-sidecar: jobs can read the environment and the memory of this process: prctl: %v. Allow that system call\n", err)
	}
}

// exitWithError exits with 0 if err is nil.
func exitWithError(err error) {
	var code exitCode
	switch {
	case errors.As(err, &code):
		os.Exit(int(code))
	case err != nil:
		fmt.Fprintln(os.Stderr, "forgeyard-sidecar:", safetext.Lines(err.Error()))
		os.Exit(cmdline.ExitCode(err))
	}
	os.Exit(0)
}

//go:build linux

package run

import (
	"fmt"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/wrap"
)

// finishInvalidArguments ends a run whose arguments are wrong. The status file must not keep the
// result of an earlier run.
func finishInvalidArguments(f runFlags, err error) error {
	r := scopeRun{flags: f, status: Status{ExitCode: new(cli.ExitUsage), Reason: "invalid-argument", Detail: err.Error()}}
	_ = r.writeStatusFile() // the file itself may be what is wrong
	return &cli.ExitError{Code: cli.ExitUsage, Text: err.Error()}
}

// finishWithCommandCode names an unexpected signal, because the shell sees only an exit code, and
// prints neither "Killed" nor "Segmentation fault".
func (r *scopeRun) finishWithCommandCode(code int) error {
	_ = r.finishWithStatus(code, "ended", describeSignalExit(code))
	switch {
	case code == 0:
		return nil
	case isKilledExitCode(code):
		return &cli.ExitError{Code: code, Text: describeSignalExit(code)}
	}
	return &cli.ExitError{Code: code}
}

// describeSignalExit says which signal an exit code stands for. It is empty for any other code.
func describeSignalExit(code int) string {
	name := unix.SignalName(syscall.Signal(code - wrap.ExitOfSignal))
	if name == "" {
		return ""
	}
	return fmt.Sprintf("%s ended the command, or a program that it waited for (exit code %d)", name, code)
}

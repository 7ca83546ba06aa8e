//go:build linux

package supervise_test

import (
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

const asForegroundProbe = "SUPERVISE_FOREGROUND_PROBE"

func printForeground() int {
	fmt.Printf("group %d, in the foreground: %t", syscall.Getpgrp(), supervise.InForeground(os.Stdin))
	return 0
}

// The leader of the process group is outside the namespace, as under `unshare --pid --fork`.
func TestWithoutATerminalAProcessInAPIDNamespaceIsNotInTheForeground(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	exectest.NeedRoot(t, "for a PID namespace")
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(os.Environ(), asForegroundProbe+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}
	out, err := cmd.Output()
	require.NoError(t, err)
	require.Equal(t, "group 0, in the foreground: false", string(out))
}

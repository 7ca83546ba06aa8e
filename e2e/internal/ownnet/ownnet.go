package ownnet

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

// Enter runs the test again in a process with its own namespaces, and reports whether this is that
// process. programs returns the folder of the built programs. It needs root, which CI must have.
func Enter(t *testing.T, programs func() (string, error)) bool {
	t.Helper()
	const mark = "FORGEYARD_OWN_NETWORK"
	if os.Getenv(mark) != "" {
		out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput()
		require.NoError(t, err, "%s", out)
		return true
	}
	if os.Geteuid() != 0 {
		if os.Getenv("CI") != "" {
			t.Fatal("network namespaces need root, and CI=true makes this test required")
		}
		t.Skip("network namespaces need root")
	}
	bin, err := programs()
	require.NoError(t, err)
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), os.Args[0], "-test.run=^"+t.Name()+"$", "-test.v", "-test.timeout=30m")
	cmd.Env = append(os.Environ(), mark+"=1", cluster.EnvBin+"="+bin)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	out, err := cmd.CombinedOutput()
	t.Logf("%s", out)
	require.NoError(t, err)
	return false
}

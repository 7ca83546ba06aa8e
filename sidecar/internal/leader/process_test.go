package leader_test

import (
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/seccomptest"
)

func TestMark_WorksWithoutTheLockLimitAsUnderGVisor(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	lockLimit := seccomptest.Call{Number: unix.SYS_PRLIMIT64, Argument: 1, Mask: ^uint32(0), Value: unix.RLIMIT_LOCKS}
	require.NoError(t, seccomptest.Deny(lockLimit, unix.EPERM))
	const test = "TestDescendant_NeverWritesUnderALaterHold"
	out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+test+"$").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: "+test)
}

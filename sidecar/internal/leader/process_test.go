package leader_test

import (
	"os"
	"os/exec"
	"runtime"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/exectest"
)

// rejectLockLimit makes prlimit fail for RLIMIT_LOCKS, in this thread and in what it starts.
func rejectLockLimit(t *testing.T) {
	const callOffset, resourceOffset = 0, 24 // in struct seccomp_data
	const load, jumpIfEqual = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	filter := []unix.SockFilter{
		{Code: load, K: callOffset},
		{Code: jumpIfEqual, K: unix.SYS_PRLIMIT64, Jf: 3},
		{Code: load, K: resourceOffset},
		{Code: jumpIfEqual, K: unix.RLIMIT_LOCKS, Jf: 1},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ERRNO | uint32(unix.EPERM)},
		{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	runtime.LockOSThread() // for good: the thread ends with the test
	require.NoError(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	_, _, errno := unix.Syscall(unix.SYS_PRCTL, unix.PR_SET_SECCOMP, unix.SECCOMP_MODE_FILTER, uintptr(unsafe.Pointer(&program)))
	require.Zero(t, errno)
}

func TestMark_WorksWithoutTheLockLimitAsUnderGVisor(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	rejectLockLimit(t)
	const test = "TestDescendant_NeverWritesUnderALaterHold"
	out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+test+"$").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "--- PASS: "+test)
}

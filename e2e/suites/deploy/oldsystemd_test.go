package deploy_test

import (
	"os"
	"os/exec"
	"regexp"
	"runtime"
	"testing"
	"unsafe"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
)

// In systemd 239, @system-service has none of the system calls that Linux has added since 5.1. Without an error
// number, the filter kills the thread that makes one, and a Go program then hangs.
func TestUnits_WorkUnderTheFilterOfSystemd239(t *testing.T) {
	t.Parallel()
	errorNumber := regexp.MustCompile(`(?m)^SystemCallErrorNumber=.*$`)
	for _, name := range []string{"forgeyard-authority.service", "forgeyard-sidecar.service"} {
		require.Equal(t, []string{"SystemCallErrorNumber=ENOSYS"}, errorNumber.FindAllString(readUnit(t, name), -1), name)
	}
	require.NotRegexp(t, errorNumber, readUnit(t, "devices.conf"), "the drop-in would replace the number")

	bin := fixture.Programs(t)
	const examples = "TestTheExampleConfigurationsWorkTogether"
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.v", "-test.run=^"+examples+"$")
	cmd.Env = append(os.Environ(), cluster.EnvBin+"="+bin)
	denyNewSystemCalls(t)
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.NotContains(t, string(out), "no tests to run")
}

// denyNewSystemCalls makes those calls fail with ENOSYS, for this goroutine and for the programs that it starts.
func denyNewSystemCalls(t *testing.T) {
	const (
		firstNewCall = unix.SYS_PIDFD_SEND_SIGNAL // from here on, all architectures share their numbers
		lastNewCall  = 1023                       // arm has private calls far above
	)
	rules := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the call
		{Code: unix.BPF_JMP | unix.BPF_JGE | unix.BPF_K, K: firstNewCall, Jf: 2},
		{Code: unix.BPF_JMP | unix.BPF_JGT | unix.BPF_K, K: lastNewCall, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	filter := unix.SockFprog{Len: uint16(len(rules)), Filter: &rules[0]}
	runtime.LockOSThread() // for good: the filter ends with the thread
	require.NoError(t, unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0))
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, 0, uintptr(unsafe.Pointer(&filter)))
	require.Zero(t, errno)
	require.ErrorIs(t, unix.Faccessat2(unix.AT_FDCWD, "/", unix.R_OK, 0), unix.ENOSYS)
}

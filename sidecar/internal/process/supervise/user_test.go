package supervise_test

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/supervise"
)

// nobody is an operator without rights on this machine.
const nobody = 65534

// asUser is this program as nobody runs it, in a cgroup of his session. A
// delegated one is his, as systemd does it with Delegate=yes.
func asUser(t *testing.T, delegated bool, args ...string) *exec.Cmd {
	t.Helper()
	exectest.SkipIfShort(t)
	exectest.NeedCgroups(t)
	own, err := supervise.OwnCgroup()
	require.NoError(t, err)
	session, err := os.MkdirTemp(own, "forgeyard-test-session-*")
	require.NoError(t, err)
	t.Cleanup(func() {
		await(t, func() bool { return unix.Rmdir(session) == nil }) // the run has left nothing in it
	})
	if delegated {
		for _, file := range []string{"", "cgroup.procs", "cgroup.subtree_control", "cgroup.threads"} {
			require.NoError(t, os.Chown(filepath.Join(session, file), nobody, nobody))
		}
	}
	in, err := os.Open(session)
	require.NoError(t, err)
	t.Cleanup(func() { in.Close() })
	cmd := exec.Command(program(t, 0o755), args...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}, UseCgroupFD: true, CgroupFD: int(in.Fd())}
	return cmd
}

// program is this one where everybody can run it.
func program(t *testing.T, mode os.FileMode) string {
	t.Helper()
	exectest.SkipIfShort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	return exectest.CopyForAll(t, self, mode)
}

func TestFC25_PersonWithADelegatedCgroupEndsWhatSudoStarted(t *testing.T) {
	t.Parallel()
	root := program(t, 0o755|os.ModeSetuid)
	s := startAs(t, asUser(t, true, "sh", "-c", asStubborn+`=flasher "$0" & wait`, root), byCgroup)
	flasher := s.hearPID("flasher")
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", flasher))
	require.NoError(t, err)
	require.Contains(t, string(status), "\nUid:\t0\t0\t0\t", "no signal of nobody reaches it")
	s.tell("kill")
	require.Equal(t, "killed", s.hear())
	require.Empty(t, s.marked())
}

func TestCgroup_StaysReadableAfterAChangeOfUser(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	exectest.NeedCgroups(t)
	parent, err := supervise.OwnCgroup()
	require.NoError(t, err)
	const script = `dir=$0/$(sed -n 's|^0::.*/||p' /proc/self/cgroup)
cat "$dir/cgroup.type" 2>&1
flock --nonblock "$dir" true 2>&1 | grep -o 'Permission denied'`
	user := fmt.Sprint(nobody)
	cmd := exec.Command(program(t, 0o755), "setpriv", "--reuid", user, "--regid", user, "--clear-groups", "sh", "-c", script, parent)
	s := startAs(t, cmd, byCgroup)
	require.Equal(t, "domain", s.hear())
	require.Equal(t, "Permission denied", s.hear(), "another user must not take the lock")
}

func TestPersonWithoutADelegatedCgroupDoesWithout(t *testing.T) {
	t.Parallel()
	args := family(t)
	args[len(args)-1] = program(t, 0o755)
	s := startAs(t, asUser(t, false, args...), bySubreaperAfterAll)
	heard(s)
	s.tell("kill")
	require.Equal(t, "killed", s.hear())
	require.Empty(t, s.marked())
}

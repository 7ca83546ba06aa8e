package watchdog_test

import (
	"context"
	"os"
	"os/exec"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
)

// tried tries the switch in a child that is started with the attributes, and returns what
// it found.
func tried(t *testing.T, attributes *syscall.SysProcAttr, environ ...string) string {
	t.Helper()
	exectest.SkipIfShort(t)
	cmd := exec.CommandContext(t.Context(), os.Args[0])
	cmd.Env = append(append(os.Environ(), job+"=try"), environ...)
	cmd.SysProcAttr = attributes
	out, err := cmd.CombinedOutput()
	require.NoError(t, err, "%s", out)
	return string(out)
}

func TestTheSwitchIsTriedOnAChild(t *testing.T) {
	t.Parallel()
	require.Equal(t, "works", tried(t, nil))
	require.Contains(t, tried(t, nil, broken+"=awake"), watchdog.ErrNotKilled.Error())
	require.Contains(t, tried(t, nil, broken+"=exit"), "exit status 3")
}

func TestProcess1OfAContainerIsNotKilled(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "for a PID namespace")
	require.Equal(t, watchdog.ErrFirstProcess.Error(), tried(t, &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWPID}))
}

func TestAFreezerOfTheFirstVersionIsFound(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		groups  string
		initial bool
		want    bool
	}{
		{"0::/system.slice/docker-1.scope\n", true, false},
		{"7:freezer:/\n0::/\n", true, false},
		{"7:freezer:/\n0::/\n", false, true},
		{"8:pids:/docker/1\n7:cpu,freezer:/docker/1\n", true, true},
	} {
		require.Equal(t, c.want, watchdog.InFreezer(c.groups, c.initial), c.groups)
	}
}

func TestCheckNoV1Freezer_BlamesOnlyAFreezerThatIsListed(t *testing.T) {
	t.Parallel()
	checkWithoutNamespaces := func(groups string) error {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(dir+"/cgroup", []byte(groups), 0o600))
		return watchdog.CheckNoV1Freezer(dir)
	}
	require.NoError(t, checkWithoutNamespaces("2:memory:/job\n1:cpu:/job\n"))
	require.NoError(t, checkWithoutNamespaces("7:freezer:/\n"))
	require.ErrorIs(t, checkWithoutNamespaces("7:freezer:/docker/1\n"), watchdog.ErrFreezer)
	require.NoError(t, watchdog.CheckNoV1Freezer(t.TempDir()), "a kernel without cgroups")

	unreadable := t.TempDir()
	require.NoError(t, os.Mkdir(unreadable+"/cgroup", 0o700))
	err := watchdog.CheckNoV1Freezer(unreadable)
	require.ErrorIs(t, err, syscall.EISDIR)
	require.NotErrorIs(t, err, watchdog.ErrFreezer)
}

// try is the work of the child of tried.
func try() {
	err := watchdog.SelfTest(context.Background(), limit())
	if err != nil {
		os.Stdout.WriteString(err.Error())
		return
	}
	os.Stdout.WriteString("works")
}

// limit is short where the trial must fail.
func limit() time.Duration {
	if os.Getenv(broken) == "awake" {
		return 100 * time.Millisecond
	}
	return time.Minute
}

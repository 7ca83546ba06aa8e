package packages_test

import (
	"context"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
)

// container is a copy of this machine with real systemd as process 1, and only a loopback network unless it is in a network.
type container struct {
	*testing.T
	leader string // the pid of its systemd
	user   string // who runs the scripts; empty: root
}

// mountPrivateRun hides the files that systemd-nspawn keeps in /run from this machine.
var mountPrivateRun = sync.OnceValue(func() error { return syscall.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755") })

// bootContainer returns when systemd has started. The test must be alone.
func bootContainer(t *testing.T, root, name string) container {
	t.Helper()
	for _, dir := range []string{"proc", "dev"} { // systemd-nspawn mounts its own
		require.NoError(t, syscall.Unmount(filepath.Join(root, dir), syscall.MNT_DETACH))
	}
	require.NoError(t, os.RemoveAll(filepath.Join(root, "etc/systemd/system"))) // the services of this machine
	require.NoError(t, os.Mkdir(filepath.Join(root, "etc/systemd/system"), 0o755))
	require.NoError(t, os.WriteFile(filepath.Join(root, "etc/hostname"), []byte(name+"\n"), 0o644))
	require.NoError(t, mountPrivateRun())

	socket := filepath.Join(shortdir.New(t), "notify")
	notices, err := net.ListenPacket("unixgram", socket)
	require.NoError(t, err)
	// With bpf, systemd enforces the device lists of units as it does on a real machine.
	cmd := exec.CommandContext(t.Context(), "systemd-nspawn", "--directory", root, "--machine", name, "--private-network",
		"--register=no", "--keep-unit", "--link-journal=no", "--resolv-conf=off", "--timezone=off", "--console=pipe",
		"--system-call-filter=bpf", "--notify-ready=yes", "--boot", "systemd.unit=basic.target")
	cmd.Env = append(os.Environ(), "NOTIFY_SOCKET="+socket)
	cmd.Stdout, cmd.Stderr = os.Stdout, os.Stderr
	cmd.SysProcAttr = &syscall.SysProcAttr{UseCgroupFD: true, CgroupFD: makeCgroup(t), Pdeathsig: syscall.SIGTERM}
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) } // an orderly shutdown
	require.NoError(t, cmd.Start())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // an early end shows as a closed socket
		_ = notices.Close()
	}()
	t.Cleanup(func() { <-ended })
	leader := awaitBoot(t, notices)
	require.NoError(t, notices.SetReadDeadline(time.Time{}))
	go discardNotices(notices)
	return container{T: t, leader: leader}
}

// discardNotices reads until the socket is closed. With a full queue there, the systemd of the container blocks.
func discardNotices(notices net.PacketConn) {
	notice := make([]byte, 4096)
	for {
		if _, _, err := notices.ReadFrom(notice); err != nil {
			return
		}
	}
}

// awaitBoot reads the notices of systemd-nspawn, and returns the pid of the container's systemd.
func awaitBoot(t *testing.T, notices net.PacketConn) (leader string) {
	t.Helper()
	require.NoError(t, notices.SetReadDeadline(time.Now().Add(3*time.Minute)))
	notice := make([]byte, 4096)
	for isReady := false; !isReady || leader == ""; {
		n, _, err := notices.ReadFrom(notice)
		require.NoError(t, err, "the container has not booted")
		for line := range strings.SplitSeq(string(notice[:n]), "\n") {
			isReady = isReady || line == "READY=1"
			if pid, found := strings.CutPrefix(line, "X_NSPAWN_LEADER_PID="); found {
				leader = pid
			}
		}
	}
	return leader
}

// makeCgroup opens a new cgroup below that of the test. It shows only version 2 to systemd-nspawn, also
// on a machine that has both versions.
func makeCgroup(t *testing.T) (fd int) {
	t.Helper()
	const mountPoint = "/sys/fs/cgroup"
	var mounted unix.Statfs_t
	require.NoError(t, unix.Statfs(mountPoint, &mounted))
	if mounted.Type != unix.CGROUP2_SUPER_MAGIC {
		require.NoError(t, syscall.Mount(mountPoint+"/unified", mountPoint, "", syscall.MS_BIND, ""))
	}
	cgroups, err := os.ReadFile("/proc/self/cgroup")
	require.NoError(t, err)
	own := regexp.MustCompile(`(?m)^0::(.*)$`).FindSubmatch(cgroups)
	require.NotNil(t, own, "this process is in no cgroup of version 2")
	dir, err := os.MkdirTemp(mountPoint+string(own[1]), "forgeyard-test-")
	require.NoError(t, err)
	require.NoError(t, os.Chmod(dir, 0o755))
	opened, err := os.Open(dir)
	require.NoError(t, err)
	t.Cleanup(func() {
		require.NoError(t, opened.Close())
		removeCgroup(t, dir)
	})
	return int(opened.Fd())
}

func removeCgroup(t *testing.T, dir string) {
	t.Helper()
	var groups []string
	require.NoError(t, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.IsDir() {
			groups = append(groups, path)
		}
		return err
	}))
	for _, group := range slices.Backward(groups) {
		require.NoError(t, os.Remove(group))
	}
}

// asUser returns the container with scripts that run as that user, in their home directory.
func (c container) asUser(name string) container {
	c.user = name
	return c
}

// inTest returns the container for the scripts of a subtest.
func (c container) inTest(t *testing.T) container {
	c.T = t
	return c
}

// path returns how the test reaches a file of the container.
func (c container) path(name string) string { return filepath.Join("/proc", c.leader, "root", name) }

// prepareScript returns the command that runs a script in the container.
func (c container) prepareScript(script string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.Context(), 5*time.Minute)
	c.Cleanup(cancel)
	args := []string{"--all", "--target", c.leader}
	if c.user != "" {
		args = append(args, "runuser", "-u", c.user, "--")
	}
	cmd := exec.CommandContext(ctx, "nsenter", append(args, "bash", "-euo", "pipefail", "-c", "cd\n"+script)...)
	cmd.Env = []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"}
	cmd.WaitDelay = time.Minute // for a process that outlives the script, and keeps its output open
	return cmd
}

// tryScript runs a script to its end.
func (c container) tryScript(script string) (output string, err error) {
	out, err := c.prepareScript(script).CombinedOutput()
	return string(out), err
}

// runScript is tryScript for a script that must succeed.
func (c container) runScript(script string) (output string) {
	c.Helper()
	out, err := c.tryScript(script)
	if err != nil {
		journal, _ := c.asUser("").tryScript("journalctl --no-pager --lines 40")
		c.Fatalf("%s\n%v:\n%s\n%s", script, err, out, journal)
	}
	return out
}

// failScript is tryScript for a script that must exit with code.
func (c container) failScript(code int, script string) (output string) {
	c.Helper()
	out, err := c.tryScript(script)
	c.Logf("%s\n%s", script, out)
	var exit *exec.ExitError
	require.ErrorAs(c, err, &exit)
	require.Equal(c, code, exit.ExitCode())
	return out
}

// awaitCondition repeats a command of the shell. It gives up before systemd's default stop timeout of 90 s.
func (c container) awaitCondition(condition string) {
	c.Helper()
	c.runScript(fmt.Sprintf(`until %s; do test "$SECONDS" -lt 60; sleep 0.1; done`, condition))
}

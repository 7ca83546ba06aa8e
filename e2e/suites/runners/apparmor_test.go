package runners_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/exectest"
)

// playUbuntu shows the sysctl of Ubuntu 24.04 to what the test starts. No real AppArmor takes part.
func playUbuntu(t *testing.T) {
	const sysctls = "/proc/sys/kernel"
	copied := t.TempDir()
	require.NoError(t, os.WriteFile(copied+"/apparmor_restrict_unprivileged_userns", []byte("1\n"), 0o644))
	require.NoError(t, os.Mkdir(copied+"/random", 0o755))
	runtime.LockOSThread() // for good: the thread ends with the test
	require.NoError(t, unix.Unshare(unix.CLONE_NEWNS))
	require.NoError(t, unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""))
	require.NoError(t, unix.Mount(sysctls+"/random", copied+"/random", "", unix.MS_BIND, "")) // for the id of the boot
	require.NoError(t, unix.Mount(copied, sysctls, "", unix.MS_BIND|unix.MS_REC, ""))
	t.Cleanup(func() {
		require.NoError(t, unix.Unmount(sysctls, unix.MNT_DETACH))
		require.NoError(t, unix.Unmount(copied+"/random", unix.MNT_DETACH))
	})
}

func TestTheActionPreparesAHostedRunner(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	s := newSite(t)
	playUbuntu(t)
	run := func(environment, sudo string) *job {
		j := s.newJob(t)
		exectest.Write(t, j.path("tmp/sudo"), []byte("#!/bin/sh\n"+sudo))
		j.env = append(j.env, "RUNNER_ENVIRONMENT="+environment, strings.Replace(j.env[0], "PATH=", "PATH="+j.path("tmp")+":", 1))
		require.True(t, j.startWorker([]inputs{{"scope": "acme/environment:prod"}}).awaitExit())
		return j
	}
	const record = `{ echo "$*"; cat; } >>"$HOME/loaded"`

	loaded, err := os.ReadFile(run("github-hosted", record).path("loaded"))
	require.NoError(t, err)
	shipped, err := os.ReadFile(root + "deploy/apparmor/forgeyard")
	require.NoError(t, err)
	program, err := filepath.EvalSymlinks(s.Forgeyard())
	require.NoError(t, err)
	profile := strings.Replace(string(shipped[strings.Index(string(shipped), "abi <"):]), "/usr/{,local/}bin/forgeyard", program, 1)
	setcap := "-n setcap cap_sys_admin,cap_sys_chroot=p " + program + "-enter\n"
	require.Equal(t, "-n apparmor_parser --replace\n"+profile+setcap, string(loaded))

	require.NoFileExists(t, run("self-hosted", record).path("loaded"))
	log := run("github-hosted", "echo a password is required >&2; exit 1").readLog()
	require.Contains(t, log, "so --confine needs root: a password is required")
	require.Contains(t, log, "loses its further groups: a password is required")
}

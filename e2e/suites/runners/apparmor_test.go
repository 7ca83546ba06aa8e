package runners_test

import (
	"os"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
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

// runActionWithSudo runs one job, whose sudo is the given script.
func (s *site) runActionWithSudo(t *testing.T, environment, sudo string) *job {
	j := s.newJob(t)
	exectest.Write(t, j.path("tmp/sudo"), []byte("#!/bin/sh\n"+sudo))
	j.env = append(j.env, "RUNNER_ENVIRONMENT="+environment, strings.Replace(j.env[0], "PATH=", "PATH="+j.path("tmp")+":", 1))
	require.True(t, j.startWorker([]inputs{{"scope": "acme/environment:prod"}}).awaitExit())
	return j
}

func TestTheActionPreparesAHostedRunner(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	s := newSite(t)
	playUbuntu(t)
	const record = `{ echo "$*"; cat; } >>"$HOME/loaded"`

	loaded, err := os.ReadFile(s.runActionWithSudo(t, "github-hosted", record).path("loaded"))
	require.NoError(t, err)
	shipped, err := os.ReadFile(root + "deploy/apparmor/forgeyard")
	require.NoError(t, err)
	program, err := filepath.EvalSymlinks(s.Forgeyard())
	require.NoError(t, err)
	profile := strings.Replace(string(shipped[strings.Index(string(shipped), "abi <"):]), "/usr/{,local/}bin/forgeyard", program, 1)
	setcap := "-n setcap cap_sys_admin,cap_sys_chroot,cap_setpcap=p " + program + "-enter\n"
	require.Contains(t, string(loaded), "-n apparmor_parser --replace\n"+profile+setcap)

	require.NoFileExists(t, s.runActionWithSudo(t, "self-hosted", record).path("loaded"))
	log := s.runActionWithSudo(t, "github-hosted", "echo a password is required >&2; exit 1").readLog()
	require.Contains(t, log, "so the fence needs root: a password is required")
	require.Contains(t, log, "needs --lock-only, or forgeyard run --confine: a password is required")
	require.Contains(t, log, "so sudo fails in a fenced run: a password is required")
}

func TestTheActionListsTheUserOfAHostedRunner(t *testing.T) {
	t.Parallel()
	const list = "/etc/forgeyard/allow-sudo"
	s := newSite(t)
	exectest.CoverEtc(t)
	require.NoError(t, os.WriteFile("/etc/covered", nil, 0o644))
	// This sudo runs only the script that writes the list, and only in the private /etc.
	const sudo = `[ "$1 $2" = "-n sh" ] && [ -e /etc/covered ] || exit 0; shift; umask 077; exec "$@"`

	s.runActionWithSudo(t, "self-hosted", sudo)
	require.NoFileExists(t, list)

	for range 2 {
		s.runActionWithSudo(t, "github-hosted", sudo)
		text, err := os.ReadFile(list)
		require.NoError(t, err)
		require.Equal(t, []string{strconv.Itoa(os.Getuid())}, strings.Fields(string(text)))
	}
	for path, want := range map[string]os.FileMode{list: 0o644, filepath.Dir(list): 0o755} {
		info, err := os.Stat(path)
		require.NoError(t, err)
		require.Equal(t, want, info.Mode().Perm(), path)
	}
}

package main

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/storedrelease"
)

// awaitReleaseFiles returns when the sidecar has this many files of at least a size.
func awaitReleaseFiles(t *testing.T, s *sidecartest.Sidecar, count int, minBytes int64) {
	t.Helper()
	require.Eventually(t, func() bool {
		files, _ := os.ReadDir(string(storedrelease.In(filepath.Dir(s.Socket)))) // the first run makes the folder
		found := 0
		for _, file := range files {
			info, err := file.Info()
			if err == nil && info.Size() >= minBytes {
				found++
			}
		}
		return found == count
	}, patience, 10*time.Millisecond)
}

func TestStoredRelease_HasTheSuccessOfARunThatIsKilledAfterwards(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	p := startRun(t, s.Socket, []string{"--ordinal", "7"}, "bash", "-c", awaitUSR1)
	command := p.hearPID()
	awaitReleaseFiles(t, s, 1, 0)
	s.Stop()
	require.NoError(t, unix.Kill(command, unix.SIGUSR1))
	awaitReleaseFiles(t, s, 1, 1)
	require.NoError(t, p.cmd.Process.Kill())
	p.end()

	s.Run()
	release := released(t, s)
	require.Equal(t, lease.Released, release.Why)
	require.Zero(t, release.Unknown)
	require.True(t, release.Succeeded)
	require.Equal(t, lease.JobSucceeded, release.Result.Status)
	awaitReleaseFiles(t, s, 0, 0)
}

func TestStoredRelease_HasItsCancelForEachLeaseOfTheJob(t *testing.T) {
	t.Parallel()
	self, err := os.Executable()
	require.NoError(t, err)
	s, accept := withConsole(t)
	const inner = startRemoteWork + `exec 3<&-; exec sleep 1000`
	const outer = `JENKINS_URL=https://ci.example.com/ "$0" run --scope acme/migration:orders -- bash -c "$1" &
		echo command $!; wait; ` + awaitUSR1
	p := startRun(t, s.Socket, nil, "bash", "-c", outer, self, inner)
	innerRun := p.hearPID()
	serveLikeSSH(t, accept())
	awaitReleaseFiles(t, s, 2, 0)
	require.Eventually(t, func() bool { return s.Journal.IsSettled() }, patience, 10*time.Millisecond)
	s.Stop()
	require.NoError(t, unix.Kill(innerRun, unix.SIGTERM))
	script := p.hearPID() // the inner run has not waited for the end of its lease

	s.Run()
	release := released(t, s)
	require.Equal(t, 1, release.Unknown)
	require.Equal(t, effect.CauseConnection, release.Left[0].UnknownCause)
	require.Equal(t, lease.JobCancelled, release.Result.Interruption)
	require.NoError(t, unix.Kill(script, unix.SIGUSR1))
	p.end()
	require.Equal(t, 1, released(t, s).Unknown, "of the outer run")
	require.Contains(t, p.stderr(), "the release is stored for its next start")
}

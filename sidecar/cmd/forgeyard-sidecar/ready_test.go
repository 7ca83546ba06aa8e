package main

import (
	"bytes"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/sdnotify"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// reportSocket names a socket to which the sidecar sends, at SIGUSR1, the NOTIFY_SOCKET that a reset hook would inherit.
const reportSocket = "FORGEYARD_TEST_REPORT"

func reportEnvironmentOfChildren() {
	asked := make(chan os.Signal, 1)
	signal.Notify(asked, syscall.SIGUSR1)
	go func() {
		<-asked
		_ = sdnotify.Send([]string{"NOTIFY_SOCKET=" + os.Getenv(reportSocket)}, "CHILD="+os.Getenv("NOTIFY_SOCKET")) // the test times out
	}()
}

// The authority is down, which must not delay the start of an enrolled sidecar.
func TestOnlyTheSidecarTellsSystemdThatItIsReady(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	dir := t.TempDir()
	systemd, err := net.ListenPacket("unixgram", filepath.Join(dir, "n"))
	require.NoError(t, err)
	defer systemd.Close()
	require.NoError(t, systemd.SetDeadline(time.Now().Add(time.Minute)))
	config := certified(t, dir)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "serve", "-c", config)
	cmd.Env = append(os.Environ(), asProgram+"=1", "XDG_RUNTIME_DIR="+dir, "NOTIFY_SOCKET="+filepath.Join(dir, "n"), reportSocket+"="+filepath.Join(dir, "n"))
	require.NoError(t, cmd.Start())
	for heard := ""; heard != "CHILD="; {
		message := make([]byte, 200)
		n, _, err := systemd.ReadFrom(message)
		require.NoError(t, err)
		heard = string(message[:n])
		require.NotContains(t, heard, "CHILD=/")
		if heard == sdnotify.Ready {
			require.NoError(t, cmd.Process.Signal(syscall.SIGUSR1))
		}
	}
	var out bytes.Buffer
	require.NoError(t, runCLI(t.Context(), []string{"status", "--socket", filepath.Join(dir, "data", "sidecar.sock")}, nil, &out))
	require.Contains(t, out.String(), `"node":"n1"`)
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(t, cmd.Wait())
}

func TestServe_OnlyALastStopAsksSystemdForMoreTime(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	for releaseOnStop, want := range map[string][]string{"true": {"EXTEND_TIMEOUT_USEC=195000000"}, "false": nil} {
		dir := t.TempDir()
		notifySocket := "NOTIFY_SOCKET=" + filepath.Join(dir, "n")
		systemd, err := net.ListenPacket("unixgram", filepath.Join(dir, "n"))
		require.NoError(t, err)
		defer systemd.Close()
		require.NoError(t, systemd.SetDeadline(time.Now().Add(time.Minute)))
		readUntil := func(last string) (extensions []string) {
			for {
				message := make([]byte, 200)
				n, _, err := systemd.ReadFrom(message)
				require.NoError(t, err)
				switch text := string(message[:n]); {
				case text == last:
					return extensions
				case strings.HasPrefix(text, "EXTEND"):
					extensions = append(extensions, text)
				}
			}
		}
		cmd := exec.CommandContext(t.Context(), os.Args[0], "serve", "-c", certified(t, dir))
		cmd.Env = append(os.Environ(), asProgram+"=1", "XDG_RUNTIME_DIR="+dir, notifySocket,
			"FORGEYARD_SIDECAR_SESSION_GRACE=2m", "FORGEYARD_SIDECAR_RELEASE_ON_STOP="+releaseOnStop)
		require.NoError(t, cmd.Start())
		readUntil("READY=1")

		require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
		require.NoError(t, cmd.Wait())

		require.NoError(t, sdnotify.Send([]string{notifySocket}, "EXITED"))
		require.Equal(t, want, readUntil("EXITED"))
	}
}

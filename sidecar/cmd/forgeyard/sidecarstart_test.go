package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// commandsThatWait are followed by further flags and a command.
var commandsThatWait = []string{
	"run --wait 1h --scope " + prod,
	"once --wait 1h --operation acme/release.publish --subject shop --key k",
}

func startWaitingForSidecar(t *testing.T, variables []string, line string, more ...string) *program {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	p := startProgram(t, slices.Concat([]string{"env"}, variables, []string{self}, strings.Fields(line), more))
	require.Regexp(t, `^forgeyard: waiting up to \S+: no sidecar responds at .*; it may still be starting\. If not, (start a sidecar with .forgeyard dev.|see the log of the installed sidecar.*)$`, p.hear(p.errs))
	return p
}

func TestAJobWaitsForASidecarThatIsStarting(t *testing.T) {
	t.Parallel()
	for _, line := range commandsThatWait {
		s := sidecartest.Start(t, slow())
		s.Stop()
		interrupted := startWaitingForSidecar(t, nil, line, "--socket", s.Socket, "true")
		require.NoError(t, interrupted.cmd.Process.Signal(syscall.SIGTERM))
		code, last := interrupted.end()
		require.Equal(t, cli.ExitInterrupted, code, last)

		p := startWaitingForSidecar(t, nil, line, "--socket", s.Socket, "true")
		s.Run()
		code, _ = p.end()
		require.Zero(t, code, p.stderr())
	}
}

func TestAJobFindsASidecarThatAppearsAtAnotherDefaultPath(t *testing.T) {
	t.Parallel()
	if defaultpath.Of(nil).Socket("") != "" {
		t.Skip("this machine has a sidecar of its own, which is found first")
	}
	for _, line := range commandsThatWait {
		s := sidecartest.Start(t, slow())
		home := filepath.Dir(s.Socket) // short enough for a socket
		p := startWaitingForSidecar(t, []string{defaultpath.SocketVariable + "=", "XDG_RUNTIME_DIR=", "XDG_STATE_HOME=" + home}, line, "printenv", defaultpath.SocketVariable)
		link := filepath.Join(home, "forgeyard", "sidecar.sock")
		require.NoError(t, os.Mkdir(filepath.Dir(link), 0o700))
		require.NoError(t, os.Symlink(s.Socket, link))
		require.Equal(t, link, p.hear(p.lines))
		code, _ := p.end()
		require.Zero(t, code, p.stderr())
	}
}

func TestTheWaitForASidecarEnds(t *testing.T) {
	t.Parallel()
	for socket, wait := range map[string]string{"/nowhere/s": "1s", "/dev/null/s": "1h"} { // the second can never be a socket
		code, last := startRun(t, socket, []string{"--wait", wait}, "true").end()
		require.Equal(t, cli.ExitUnreachable, code, last)
		require.Contains(t, last, prod+" was not granted: no sidecar responds")
		require.Contains(t, last, "Start one with")
	}
}

func TestSidecarStatus_SaysWhatItWaitsForAndEndsWithTheSidecar(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	self, err := os.Executable()
	require.NoError(t, err)
	sidecar := exec.CommandContext(t.Context(), "sleep", "3600")
	require.NoError(t, sidecar.Start())
	defer sidecar.Wait()
	p := startProgram(t, []string{self, "sidecar", "status", "--socket", "/nowhere/s", "--wait", "1h", "--pid", strconv.Itoa(sidecar.Process.Pid)})
	said := p.hear(p.errs)

	require.NoError(t, sidecar.Process.Kill())

	require.Contains(t, said, "waiting up to 1h for the sidecar")
	code, last := p.end()
	require.Equal(t, cli.ExitUnreachable, code)
	require.Contains(t, last, "has exited before it was ready")
}

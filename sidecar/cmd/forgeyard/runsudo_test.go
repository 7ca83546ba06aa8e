package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// An operator without a cgroup runs something by sudo: no signal of his reaches
// it. The fence would stop that sudo.
func TestFC104_ScopeIsKeptWhileAProcessOfAnotherUserGoesOn(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	needRoot(t)
	s := sidecartest.Start(t, slow())
	exectest.Open(t, filepath.Dir(s.Socket), 0o755)
	require.NoError(t, os.Chmod(s.Socket, 0o666))
	self, err := os.Executable()
	require.NoError(t, err)
	setpriv, err := exec.LookPath("setpriv")
	require.NoError(t, err)
	sudo := exectest.CopyForAll(t, setpriv, 0o755|os.ModeSetuid)
	status := filepath.Join(t.TempDir(), "status.json")
	exectest.Open(t, filepath.Dir(status), 0o777)
	user := slices.Concat(exectest.HideCgroups(t), []string{setpriv, "--reuid=65534", "--regid=65534", "--clear-groups"})
	p := startProgram(t, slices.Concat(user, []string{exectest.CopyForAll(t, self, 0o755), "run", "--socket", s.Socket, "--scope", prod, "--status-file", status, "--lock-only", "--",
		sudo, "--reuid=0", "--regid=0", "--clear-groups", "sh", "-c", "echo command $$; exec sleep 1000"}))
	pid := p.hearPID()
	exectest.KillAtEnd(t, pid)
	s.Authority.ForceRelease(parse(t, prod), "sre01", "it hangs")
	require.Contains(t, p.hear(p.errs), "TERM to the command")
	require.Regexp(t, `^forgeyard: processes \[.+\] have not ended 5s after KILL; end them by hand if they run as another user. acme/environment:prod is released when they are gone$`, p.hear(p.errs))
	require.NoError(t, unix.Kill(pid, unix.SIGKILL))
	code, line := p.end()
	require.Equal(t, cli.ExitLost, code, line)
}

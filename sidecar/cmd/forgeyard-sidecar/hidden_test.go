package main

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// jobUser runs the sidecar and its jobs. Root could inspect every process.
type jobUser struct {
	*testing.T
	program, dir, config string
}

func newJobUser(t *testing.T) jobUser {
	exectest.SkipIfShort(t)
	exectest.NeedRoot(t, "to act as another user")
	u := jobUser{T: t, program: exectest.CopyForAll(t, "/proc/self/exe", 0o755), dir: t.TempDir()}
	u.config = certified(t, u.dir)
	require.NoError(t, exec.Command("chown", "-R", "65534:65534", u.dir).Run())
	return u
}

func (u jobUser) prepare(program string, args ...string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(u.Context(), time.Minute)
	u.Cleanup(cancel)
	cmd := exec.CommandContext(ctx, program, args...)
	cmd.Dir = u.dir
	cmd.Env = []string{asProgram + "=1", "XDG_RUNTIME_DIR=" + u.dir, "SECRET=swordfish"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534, Gid: 65534}}
	return cmd
}

func TestRun_HidesItsProcessFromItsOwnUser(t *testing.T) {
	t.Parallel()
	for name, namespaces := range map[string]uintptr{"on a machine": 0, "as process 1": syscall.CLONE_NEWPID} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			u := newJobUser(t)
			sidecar := u.prepare(u.program, "run", "-c", u.config, "--log.level", "info")
			sidecar.SysProcAttr.Cloneflags = namespaces
			log, err := sidecar.StderrPipe()
			require.NoError(t, err)
			require.NoError(t, sidecar.Start())
			for lines := bufio.NewScanner(log); !strings.Contains(lines.Text(), "sidecar serves"); {
				require.True(t, lines.Scan())
			}
			for _, file := range []string{"environ", "mem", "fd/0"} {
				out, err := u.prepare("head", "-c", "1", fmt.Sprintf("/proc/%d/%s", sidecar.Process.Pid, file)).CombinedOutput()
				require.Error(t, err, file)
				require.Contains(t, string(out), "Permission denied")
			}
			require.NoError(t, sidecar.Process.Kill())
			require.Error(t, sidecar.Wait())
		})
	}
}

// The next sidecar finds the supervisor by its environment.
func TestSuperviseHook_ShowsItsEnvironment(t *testing.T) {
	t.Parallel()
	u := newJobUser(t)
	out, err := u.prepare(u.program, "supervise-hook", fmt.Sprint(os.Getpid()), "/bin/sh", "-c", "cat /proc/$PPID/environ").CombinedOutput()
	require.NoError(t, err, "%s", out)
	require.Contains(t, string(out), "SECRET=swordfish")
}

func TestRun_RejectsPIDFileInAContainerOfItsOwn(t *testing.T) {
	t.Parallel()
	u := newJobUser(t)
	sidecar := u.prepare("unshare", "--pid", "--fork", "--kill-child", "--mount-proc", "--setuid=65534", "--setgid=65534", u.program, "run", "-c", u.config)
	sidecar.SysProcAttr = nil
	sidecar.Env = append(sidecar.Env, "FORGEYARD_SIDECAR_JOB_ENABLED=true", "FORGEYARD_SIDECAR_JOB_PID_FILE="+u.dir+"/job.pid", "FORGEYARD_SIDECAR_JOB_START_TIMEOUT=1s")
	out, err := sidecar.CombinedOutput()
	require.Error(t, err)
	require.Contains(t, string(out), "set shareProcessNamespace: true")
}

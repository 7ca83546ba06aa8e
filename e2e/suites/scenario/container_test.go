package scenario_test

import (
	"bufio"
	"bytes"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// TestI5_AFrozenContainerIsSilentBeforeTheNextGrant: a container is paused in the middle of an
// upload, with the sidecar, which is its process 1, and the job.
func TestI5_AFrozenContainerIsSilentBeforeTheNextGrant(t *testing.T) {
	t.Parallel()
	exectest.NeedRoot(t, "for a PID namespace")
	b, rounds := startBench(t, "sqlite"), 1
	if os.Getenv("LONG") != "" {
		rounds = 20
	}
	other := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession()})
	for n := range rounds {
		address, begun, ended := startSlowReader(t)
		box := container{
			t: t,
			sidecar: b.StartSidecar(cluster.SidecarConfig{
				Node:      fmt.Sprintf("container-%d", n),
				Session:   shortSession(),
				Contained: true,
				Providers: []cluster.Provider{{Name: "store", URL: "http://" + address}},
			}),
		}
		url := box.startJob(b.Bin)
		body := make([]byte, 4<<20)
		go func() {
			req, err := http.NewRequest(http.MethodPut, url+"/image", bytes.NewReader(body))
			if err == nil {
				_, err = http.DefaultClient.Do(req)
			}
			if err == nil {
				t.Error("it was answered")
			}
		}()
		<-begun
		box.freeze()
		successor := acquireMergeTarget(t, other, "successor")
		select {
		case n := <-ended:
			t.Logf("%d of %d bytes had left when the kernel ended the sidecar", n, len(body))
		default:
			require.FailNow(t, "bytes of the former holder still leave")
		}
		box.thaw()
		<-box.sidecar.Gone()
		require.ErrorContains(t, box.sidecar.Err(), "exit status 137")
		_, err := other.Local().Release(t.Context(), successor.GetHoldKey())
		require.NoError(t, err)
	}
}

// container is a PID namespace whose process 1 is a sidecar.
type container struct {
	t       *testing.T
	sidecar *cluster.Sidecar
	entered *exec.Cmd // from outside, and stops with what it has started
	frozen  []int
}

// startJob starts a `forgeyard run` in the container, and returns the base URL that its command gets.
func (c *container) startJob(bin string) string {
	c.t.Helper()
	first := processTree(c.sidecar.PID())[1]
	run := exec.Command("nsenter", "--target", strconv.Itoa(first), "--pid", "--mount", "--",
		filepath.Join(bin, "forgeyard"), "run", "--socket", c.sidecar.Socket, "--scope", mergeTarget, "--wait", "1m", "--", "sh", "-c", "echo $FORGEYARD_URL_STORE; cat")
	run.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	run.Stderr = os.Stderr
	in, err := run.StdinPipe()
	require.NoError(c.t, err)
	out, err := run.StdoutPipe()
	require.NoError(c.t, err)
	require.NoError(c.t, run.Start())
	c.entered = run
	c.t.Cleanup(func() {
		in.Close()
		_ = syscall.Kill(-run.Process.Pid, syscall.SIGKILL) // it may have ended with its container
		_ = run.Wait()
	})
	url, err := bufio.NewReader(out).ReadString('\n')
	require.NoError(c.t, err)
	return strings.TrimSpace(url)
}

// freeze stops every process of the container.
func (c *container) freeze() {
	c.t.Helper()
	space, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", processTree(c.sidecar.PID())[1]))
	require.NoError(c.t, err)
	files, err := filepath.Glob("/proc/[0-9]*/ns/pid")
	require.NoError(c.t, err)
	for _, file := range files {
		if of, err := os.Readlink(file); err != nil || of != space {
			continue // it has ended, or is elsewhere
		}
		pid, err := strconv.Atoi(strings.Split(file, "/")[2])
		require.NoError(c.t, err)
		require.NoError(c.t, syscall.Kill(pid, syscall.SIGSTOP))
		c.frozen = append(c.frozen, pid)
		require.Eventually(c.t, func() bool {
			stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
			return err != nil || strings.Contains(string(stat), ") T ") || strings.Contains(string(stat), ") Z ")
		}, waitTimeout, time.Millisecond)
	}
}

// thaw continues what still lives of the container.
func (c *container) thaw() {
	for _, pid := range append(c.frozen, c.entered.Process.Pid) {
		_ = syscall.Kill(pid, syscall.SIGCONT) // it may have ended
	}
}

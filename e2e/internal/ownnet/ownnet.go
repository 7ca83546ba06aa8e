package ownnet

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// Enter runs the test again in a process with its own namespaces, and reports whether this is that
// process. It needs root, which CI must have.
func Enter(t *testing.T) bool {
	t.Helper()
	output, isInside := rerun(t, "-test.run=^"+t.Name()+"$")
	if !isInside {
		t.Logf("%s", output)
	}
	return isInside
}

// EnterBenchmark is Enter for a benchmark that runs once. It shows the output of the inner process only after a failure.
func EnterBenchmark(b *testing.B) bool {
	b.Helper()
	_, isInside := rerun(b, "-test.run=^$", "-test.bench=^"+b.Name()+"$", "-test.benchtime=1x")
	return isInside
}

func rerun(t testing.TB, flags ...string) (output []byte, isInside bool) {
	t.Helper()
	const mark = "FORGEYARD_OWN_NETWORK"
	if os.Getenv(mark) != "" {
		out, err := exec.Command("ip", "link", "set", "lo", "up").CombinedOutput()
		require.NoError(t, err, "%s", out)
		return nil, true
	}
	exectest.NeedRoot(t, "for network namespaces")
	bin := fixture.Programs(t)
	cmd := exec.CommandContext(context.WithoutCancel(t.Context()), os.Args[0], append(flags, "-test.v", "-test.timeout=30m")...)
	cmd.Env = append(os.Environ(), mark+"=1", cluster.EnvBin+"="+bin)
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	output, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%v:\n%s", err, output)
	}
	return output, false
}

// CoverFolders gives the test an empty /run, and copy-on-write views of some folders below the root. Call it
// after Enter.
func CoverFolders(t testing.TB, names ...string) {
	t.Helper()
	require.NoError(t, unix.Mount("tmpfs", "/run", "tmpfs", 0, "mode=755"))
	for _, name := range names {
		changes, work := "/run/views/"+name+"/changes", "/run/views/"+name+"/work"
		require.NoError(t, os.MkdirAll(changes, 0o755))
		require.NoError(t, os.MkdirAll(work, 0o755))
		options := fmt.Sprintf("lowerdir=/%s,upperdir=%s,workdir=%s", name, changes, work)
		require.NoError(t, unix.Mount("overlay", "/"+name, "overlay", 0, options))
	}
}

// OpenIn calls open on a thread in the network namespace of a file. Its sockets stay there.
func OpenIn[T any](namespace string, open func() (T, error)) (result T, err error) {
	file, err := os.Open(namespace)
	if err != nil {
		return result, err
	}
	defer file.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		runtime.LockOSThread() // the thread ends with the goroutine
		err = unix.Setns(int(file.Fd()), unix.CLONE_NEWNET)
		if err == nil {
			result, err = open()
		}
	}()
	<-done
	return result, err
}

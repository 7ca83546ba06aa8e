package devices_test

import (
	"bufio"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

const (
	borrowAsAnn     = "--any model=pixel8 --for 1h" + asAnn
	exitRefused     = 117
	exitInterrupted = 130
)

// startBusyBorrower returns a borrower for whom no device is free, until the lineage "other" is released.
func startBusyBorrower(t *testing.T) borrower {
	b := startBorrower(t)
	require.NotEmpty(t, b.acquire("--any model=pixel8 --any model=pixel8 --for 1h --wait 1m --lineage other"))
	return b
}

func (b borrower) isAnnWaiting() bool { return strings.Contains(b.MustRun("waiters"), "desk-ann") }

func (b borrower) startWaiting(cmd *exec.Cmd) {
	require.NoError(b.t, cmd.Start())
	b.waitUntil("the loan waits", b.isAnnWaiting)
}

func openPipe(t *testing.T) (reader, writer *os.File) {
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	t.Cleanup(func() { reader.Close(); writer.Close() })
	return reader, writer
}

func openSocketPair(t *testing.T) (reader, writer *os.File) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	reader = os.NewFile(uintptr(fds[0]), "reader")
	writer = os.NewFile(uintptr(fds[1]), "writer")
	t.Cleanup(func() { reader.Close(); writer.Close() })
	return reader, writer
}

func TestAcquire_LeavesTheQueueWhenItsOutputIsClosed(t *testing.T) {
	t.Parallel()
	for name, open := range map[string]func(*testing.T) (reader, writer *os.File){
		"pipe":     openPipe,
		"socket":   openSocketPair,
		"terminal": openPty,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBusyBorrower(t)
			reader, writer := open(t)
			var said strings.Builder
			cmd := b.newAcquire(borrowAsAnn)
			cmd.Stdout = writer
			cmd.Stderr = &said
			b.startWaiting(cmd)

			require.NoError(t, reader.Close())
			require.Error(t, cmd.Wait())
			require.Equal(t, exitInterrupted, cmd.ProcessState.ExitCode(), said.String())
			require.Contains(t, said.String(), "standard output was closed")
			b.waitUntil("the queue is empty", func() bool { return !b.isAnnWaiting() })
		})
	}
}

func TestAcquire_DoesNotWaitIfItsOutputIsClosedAlready(t *testing.T) {
	t.Parallel()
	b := startBusyBorrower(t)
	reader, writer := openPipe(t)
	require.NoError(t, reader.Close())
	var said strings.Builder
	cmd := b.newAcquire(borrowAsAnn)
	cmd.Stdout = writer
	cmd.Stderr = &said

	require.Error(t, cmd.Run())
	require.Equal(t, exitRefused, cmd.ProcessState.ExitCode(), said.String())
	require.Contains(t, said.String(), "standard output was closed")
}

func TestAcquire_KeepsWaitingIfItsVariablesGoElsewhere(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct{ flags, output string }{
		"a file":    {output: filepath.Join(t.TempDir(), "variables")},
		"/dev/null": {output: os.DevNull},
		"github":    {flags: " --format github"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startBusyBorrower(t)
			b.env = []string{"GITHUB_ENV=" + filepath.Join(b.Dir, "github-env")}
			reader, closed := openPipe(t)
			require.NoError(t, reader.Close())
			cmd := b.newAcquire(borrowAsAnn + c.flags)
			cmd.Stdout = closed
			cmd.Stderr = closed
			if c.output != "" {
				file, err := os.Create(c.output)
				require.NoError(t, err)
				defer file.Close()
				cmd.Stdout = file
			}
			b.startWaiting(cmd)

			b.runForgeyard(b.node, 0, "release", "--lineage", "other")
			require.NoError(t, cmd.Wait())
		})
	}
}

func TestLoan_IsRepeatedWhileTheFirstCommandLeaves(t *testing.T) {
	t.Parallel()
	b := startBusyBorrower(t)
	reader, writer := openPipe(t)
	first := b.newAcquire(borrowAsAnn)
	first.Stdout = writer
	b.startWaiting(first)

	repeat := b.newAcquire(borrowAsAnn)
	stderr, err := repeat.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, repeat.Start())
	said := bufio.NewReader(stderr)
	line, err := said.ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, line, "has asked before")

	require.NoError(t, reader.Close())
	require.Error(t, first.Wait())
	b.runForgeyard(b.node, 0, "release", "--lineage", "other")
	rest, err := io.ReadAll(said)
	require.NoError(t, err)
	require.NoError(t, repeat.Wait(), "%s", rest)
	require.Equal(t, 1, strings.Count(b.MustRun("devices"), "run:desk-ann"))
}

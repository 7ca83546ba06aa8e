package main

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/text/cmdline"
)

func TestServeWithoutAConfigurationSaysHowToGetOne(t *testing.T) {
	t.Parallel()
	for _, command := range []string{"serve", "migrate"} {
		err := run(t.Context(), []string{command, "--config="}, nil, io.Discard)
		require.ErrorContains(t, err, "no configuration: name a file with -c")
		require.NotContains(t, err.Error(), "\n")
		require.Equal(t, 1, cmdline.ExitCode(err))
	}
	require.ErrorContains(t, run(t.Context(), []string{"serve"}, []string{"FORGEYARD_AUTHORITY_LOG_LEVEL=error"}, io.Discard), "store.path", "variables are a configuration too")
}

func TestAnUnknownCommandGetsAHint(t *testing.T) {
	t.Parallel()
	err := run(t.Context(), []string{"sevre"}, nil, io.Discard)
	require.ErrorContains(t, err, "did you mean serve?")
	require.Equal(t, 2, cmdline.ExitCode(err))
}

func TestDevLogsNothingOfItsStartOnATerminal(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)
	defer screen.Close()
	require.NoError(t, unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0))
	number, err := unix.IoctlGetUint32(int(screen.Fd()), unix.TIOCGPTN)
	require.NoError(t, err)
	terminal, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	require.NoError(t, err)

	cmd := exec.CommandContext(t.Context(), os.Args[0], "dev", "--data-dir", t.TempDir())
	cmd.Env = append(os.Environ(), asProgram+"=1", "XDG_STATE_HOME="+t.TempDir())
	cmd.Stdout = terminal
	cmd.Stderr = terminal
	require.NoError(t, cmd.Start())
	require.NoError(t, terminal.Close())
	for lines := bufio.NewScanner(screen); !strings.HasPrefix(lines.Text(), "The authority serves"); {
		require.NotRegexp(t, `(?i)\binfo\b|"start"`, lines.Text()) // a frozen machine may cause other warnings
		require.True(t, lines.Scan())
	}
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(t, cmd.Wait())
}

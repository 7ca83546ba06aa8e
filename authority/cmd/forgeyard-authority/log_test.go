package main

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// asProgram makes this binary the program itself.
const asProgram = "FORGEYARD_TEST_PROGRAM"

func TestMain(m *testing.M) {
	if os.Getenv(asProgram) != "" {
		main()
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// The log collector ends, and the authority has something to log.
func TestAnAuthorityOutlivesItsLog(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	cmd := exec.CommandContext(t.Context(), os.Args[0], "dev", "--data-dir", t.TempDir())
	cmd.Env = append(os.Environ(), asProgram+"=1", "XDG_STATE_HOME="+t.TempDir())
	log, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	lines := bufio.NewScanner(log)
	for lines.Scan() && !strings.Contains(lines.Text(), "serving") {
	}
	require.NoError(t, lines.Err())
	require.NoError(t, log.Close())
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM)) // it logs that it stops
	require.NoError(t, cmd.Wait())
}

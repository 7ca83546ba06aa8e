package main

import (
	"bufio"
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/hotrestart"
	"github.com/forgeyard/concurrency/sidecar/internal/process/watchdog"
)

// asProgram makes this binary the program itself.
const asProgram = "FORGEYARD_TEST_PROGRAM"

func TestMain(m *testing.M) {
	isHelper := slices.Contains(os.Args, watchdog.SelfTestArgument) || slices.Contains(os.Args, hotrestart.HolderArgument)
	if os.Getenv(asProgram) != "" || isHelper { // a helper gets no environment
		reportEnvironmentOfChildren()
		main()
	}
	// check-config looks up the hosts of the examples.
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed }
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: refuse}
	os.Exit(m.Run())
}

// The log collector ends, and the sidecar has something to log.
func TestASidecarOutlivesItsLog(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	dir := t.TempDir()
	authority, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer authority.Close()
	config := certified(t, dir)
	text, err := os.ReadFile(config)
	require.NoError(t, err)
	require.Contains(t, string(text), "127.0.0.1:1")
	require.NoError(t, os.WriteFile(config, []byte(strings.ReplaceAll(string(text), "127.0.0.1:1", authority.Addr().String())), 0o600))

	cmd := exec.CommandContext(t.Context(), os.Args[0], "run", "-c", config, "--log.level", "info")
	cmd.Env = append(os.Environ(), asProgram+"=1", "XDG_RUNTIME_DIR="+filepath.Join(dir, "run"))
	log, err := cmd.StderrPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	lines := bufio.NewScanner(log)
	for lines.Scan() && !strings.Contains(lines.Text(), "sidecar serves") {
	}
	require.NoError(t, lines.Err())
	require.NoError(t, log.Close())
	require.NoError(t, authority.(*net.TCPListener).SetDeadline(time.Now().Add(time.Minute)))
	for range 3 { // each connection that fails is a line of the log
		conn, err := authority.Accept()
		require.NoError(t, err)
		require.NoError(t, conn.Close())
	}
	require.NoError(t, cmd.Process.Signal(syscall.SIGTERM))
	require.NoError(t, cmd.Wait())
}

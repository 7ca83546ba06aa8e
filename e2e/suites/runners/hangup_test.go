package runners_test

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestASidecarKeepsItsLeasesAfterSIGHUP(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	const scope = "acme/environment:prod"
	j := s.newJob(t).startWorker([]inputs{{"scope": scope}}, work).awaitLog(holding)
	require.NoError(t, s.runner.Signal(syscall.SIGHUP))
	require.Eventually(t, func() bool { return strings.Contains(s.runner.Tail(), "the configuration is reloaded") }, waitTimeout, pollInterval)
	s.requireHeld(t, scope)
	j.finishWork(0)
	require.True(t, j.awaitExit())
}

// The configuration is a named pipe, so the signal arrives while the program reads it.
func TestSIGHUPDuringTheStartEndsNoServer(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	for program, verb := range map[string]string{"forgeyard-authority": "serve", "forgeyard-sidecar": "run"} {
		j := s.newJob(t)
		require.NoError(t, syscall.Mkfifo(j.path("config.yaml"), 0o600))
		j.start(filepath.Join(s.Bin, program), verb, "--config", j.path("config.yaml"))
		var pipe *os.File
		require.Eventually(t, func() bool {
			var err error
			pipe, err = os.OpenFile(j.path("config.yaml"), os.O_WRONLY|syscall.O_NONBLOCK, 0) // it fails without a reader
			return err == nil
		}, waitTimeout, pollInterval)
		j.signal(syscall.SIGHUP)
		_, err := pipe.WriteString("unknown_key: 1\n")
		require.NoError(t, err)
		require.NoError(t, pipe.Close())
		j.awaitExit()
		require.Contains(t, j.readLog(), "unknown_key", program)
	}
}

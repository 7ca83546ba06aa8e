package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

func TestI7_TwoRetriesAtOnceRunAFailedCommandOnce(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	fifo := filepath.Join(t.TempDir(), "fifo")
	require.NoError(t, unix.Mkfifo(fifo, 0o600))
	start := func(script string, flags ...string) *program {
		return startOnce(t, s, "pipeline-77", append(flags, "--request", "publish"), "sh", "-c", script, fifo)
	}
	ends := func(p *program, code int, line string, out ...string) {
		t.Helper()
		got, last := p.end()
		require.Equal(t, code, got, p.stderr())
		require.Contains(t, last, line)
		require.Equal(t, out, p.printed())
	}
	ends(start("exit 7", "--retry-failed"), 7, "")
	ends(start("echo ran"), 7, "To run it again, add --retry-failed")

	first := start(`echo ran; read go <"$0"; exit 8`, "--retry-failed")
	first.hear(first.lines)
	second := start("echo ran", "--retry-failed", "--wait", "1m")
	require.Contains(t, second.hear(second.errs), "waiting up to")
	require.NoError(t, os.WriteFile(fifo, []byte("go\n"), 0o600))
	ends(first, 8, "")
	ends(second, 8, "That attempt ran while this one waited")

	ends(start("echo ran", "--retry-failed"), 0, "", "ran")
	ends(start("echo ran", "--retry-failed"), 0, "it has succeeded")
}

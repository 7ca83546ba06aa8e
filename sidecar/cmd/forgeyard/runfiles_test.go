package main

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// TestTheCommandHasTheOpenFilesOfItsCaller, such as a log or the jobserver of make.
func TestTheCommandHasTheOpenFilesOfItsCaller(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	dir := t.TempDir()
	for descriptor := range 4 {
		name := filepath.Join(dir, string(rune('3'+descriptor)))
		p := startRunBy(t, []string{"sh", "-c", `exec "$@" ` + filepath.Base(name) + `>"$0"`, name}, s.Socket, nil, "sh", "-c", "echo note >&"+filepath.Base(name))
		code, line := p.end()
		require.Zero(t, code, line)
		text, err := os.ReadFile(name)
		require.NoError(t, err)
		require.Equal(t, "note\n", string(text))
	}
}

// TestARunThatWaitsOutlivesItsFile: the program may be replaced or removed before the scope is free.
func TestARunThatWaitsOutlivesItsFile(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	s.Authority.Occupy(parse(t, prod))
	self, err := os.Executable()
	require.NoError(t, err)
	tool := exectest.CopyForAll(t, self, 0o755)
	p := startProgram(t, []string{tool, "run", "--socket", s.Socket, "--scope", prod, "--wait", "10m", "--", "sh", "-c", "cat /proc/$PPID/comm"})
	p.hear(p.errs)
	require.NoError(t, syscall.Unlink(tool))
	s.Authority.Vacate(parse(t, prod))
	require.Equal(t, "forgeyard", p.hear(p.lines), "the name of the inner supervisor in lists of processes")
	code, line := p.end()
	require.Zero(t, code, line)
}

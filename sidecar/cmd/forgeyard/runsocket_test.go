package main

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// TestWhatIsInsideFindsTheSameSidecar, in whatever directory it runs, and whether a
// flag or the environment had named the sidecar.
func TestWhatIsInsideFindsTheSameSidecar(t *testing.T) {
	t.Parallel()
	s := sidecartest.Start(t, slow())
	self, err := os.Executable()
	require.NoError(t, err)
	dir, name := filepath.Split(s.Socket)
	p := startRunBy(t, []string{"env", "-C", dir, "FORGEYARD_SOCKET=/nowhere/s"}, name, nil, "sh", "-c", `
		for flags in "" "--socket $1"; do
			"$0" run $flags --scope acme/environment:prod -- sh -c 'cd / && printenv FORGEYARD_SOCKET' || exit
			"$0" effect $flags --provider git --operation push -- sh -c 'cd / && printenv FORGEYARD_SOCKET' || exit
			"$0" once $flags --operation acme/release.publish --subject shop --key "k$flags" -- sh -c 'cd / && printenv FORGEYARD_SOCKET' || exit
			export FORGEYARD_SOCKET=/nowhere/s
		done`, self, name)
	code, _ := p.end()
	require.Zero(t, code, p.stderr())
	require.Equal(t, slices.Repeat([]string{s.Socket}, 6), p.printed())
}

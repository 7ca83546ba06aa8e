package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/process/sudolist"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// newOrdinaryRunner has no forgeyard-enter.
func newOrdinaryRunner(t *testing.T) runner {
	exectest.NeedNamespaces(t)
	self, err := os.Executable()
	require.NoError(t, err)
	return runner{t: t, by: []string{"setpriv", "--reuid=4711", "--regid=4711", "--clear-groups"}, self: exectest.CopyForAll(t, self, 0o755)}
}

func TestFence_NamesAFaultOfTheSudoList(t *testing.T) {
	t.Parallel()
	r := newOrdinaryRunner(t).withEnter()
	s := sidecartest.Start(t, slow())
	exectest.CoverEtc(t)
	require.NoError(t, os.Mkdir(filepath.Dir(sudolist.Path), 0o755))
	readLog := func() string {
		p := r.startScript(s, `$run `+prod+` true`, "")
		p.output()
		return p.stderr()
	}

	require.NoError(t, os.WriteFile(sudolist.Path, []byte("7\nci\n"), 0o644))
	require.Contains(t, readLog(), `allow-sudo:2: "ci" is not a user id`)

	require.NoError(t, os.WriteFile(sudolist.Path, []byte("4711\nci\n"), 0o644))
	require.NotContains(t, readLog(), "allow-sudo", "a listed user loses nothing")

	require.NoError(t, os.Truncate(sudolist.Path, 3<<30))
	require.Contains(t, readLog(), "allow-sudo: must have at most 1 MiB")
}

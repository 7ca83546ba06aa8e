package defaultpath_test

import (
	"encoding/json"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestFindDevFindsOneThatServes(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, err := defaultpath.FindDev(dir)
	require.ErrorIs(t, err, defaultpath.ErrNotServing, "nothing is there")

	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	text, err := json.Marshal(defaultpath.DevAuthority{Nodes: "127.0.0.1:1", Ops: l.Addr().String()})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(dir, defaultpath.ReadyFile), text, 0o600))
	a, err := defaultpath.FindDev(dir)
	require.NoError(t, err)
	require.Equal(t, "127.0.0.1:1", a.Nodes)
	require.Equal(t, []string{defaultpath.DevTenant}, a.Tenants, "release 0.1 does not write them")

	l.Close()
	_, err = defaultpath.FindDev(dir)
	require.ErrorIs(t, err, defaultpath.ErrNotServing, "it was killed")
}

func TestAShellReadsACommandLineAsItWas(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	words := []string{"a b", `it's "$HOME"`, "plain=x", "", "*"}
	out, err := exec.Command("sh", "-c", defaultpath.CommandLine(append([]string{"printf", `%s\n`}, words...)...)).Output()
	require.NoError(t, err)
	require.Equal(t, "a b\nit's \"$HOME\"\nplain=x\n\n*\n", string(out))
}

func TestVariableIsReadableByShells(t *testing.T) {
	t.Parallel()
	require.Equal(t, "MY_PLANS_2", defaultpath.Variable("my-plans.2"))
}

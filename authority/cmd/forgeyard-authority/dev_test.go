package main

import (
	"context"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"
)

// A dev authority keeps its records in its own directory. A configuration that names
// another store is refused, and nothing is made.
func TestDevRefusesAnotherStore(t *testing.T) {
	t.Parallel()
	for field, text := range map[string]string{
		"store.kind":        "kind: postgres\n  url: postgres://fy:hunter2@db:5432/fy",
		"store.url":         "url: postgres://fy:hunter2@db:5432/fy",
		"store.path":        "path: /var/lib/forgeyard/authority.db",
		"store.memory_path": "memory_path: /var/lib/forgeyard/outside",
	} {
		config, dir := filepath.Join(t.TempDir(), "config.yaml"), filepath.Join(t.TempDir(), "data")
		require.NoError(t, os.WriteFile(config, []byte("store:\n  "+text+"\n"), 0o600))
		for _, args := range [][]string{{"dev"}, {"ca", "show"}} {
			err := run(t.Context(), append(args, "-c", config, "--data-dir", dir), nil, io.Discard)
			require.ErrorContains(t, err, field+": must not be set to anything else for a dev authority, which keeps its records in SQLite under --data-dir")
			require.NotContains(t, err.Error(), "hunter2")
			require.NoDirExists(t, dir)
		}
	}
	config := filepath.Join(t.TempDir(), "config.yaml")
	require.NoError(t, os.WriteFile(config, []byte("store: {kind: sqlite, max_conns: 4}\n"), 0o600))
	_, stop := startDev(t, t.TempDir(), "-c", config)
	require.NoError(t, stop())
}

// A sidecar could not join for such a tenant.
func TestDevRefusesATenantThatNoNodeCanHave(t *testing.T) {
	t.Parallel()
	for tenant, want := range map[string]string{
		"Acme Corp": `--tenant "Acme Corp": must be 1 to 63 of a-z`, "": "--tenant: must name at least one", "acme,system": `--tenant "system": is reserved`,
	} {
		dir := filepath.Join(t.TempDir(), "data")
		require.ErrorContains(t, run(t.Context(), []string{"dev", "--data-dir", dir, "--tenant", tenant}, nil, io.Discard), want)
		require.NoDirExists(t, dir)
	}
}

// addresses are where sidecars and users are configured to go.
func addresses(r readyFile) []string { return []string{r.Nodes, r.OperatorAPI, r.Ops} }

func TestDevKeepsItsPorts(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	first, stop := startDev(t, dir)
	require.NoError(t, stop())
	second, stop := startDev(t, dir)
	require.Equal(t, addresses(first), addresses(second))
	require.NoError(t, stop())

	// Another process has one of them by now: the others stay.
	taken, err := net.Listen("tcp", first.Nodes)
	require.NoError(t, err)
	defer taken.Close()
	third, stop := startDev(t, dir)
	require.NotEqual(t, first.Nodes, third.Nodes)
	require.Equal(t, addresses(first)[1:], addresses(third)[1:])
	require.NoError(t, stop())

	again, stop := startDev(t, dir)
	require.Equal(t, addresses(third), addresses(again), "sidecars that were started since know this one")
	require.NoError(t, stop())

	// Sidecars that were not restarted still try the first one.
	require.NoError(t, taken.Close())
	free, stop := startDev(t, dir)
	require.Equal(t, addresses(first), addresses(free))
	require.NoError(t, stop())

	flagged, stop := startDev(t, dir, "--listen-people", "127.0.0.1:0")
	require.NotEqual(t, first.OperatorAPI, flagged.OperatorAPI, "a flag counts as it is written")
	require.Equal(t, first.Nodes, flagged.Nodes)
	require.NoError(t, stop())
	last, stop := startDev(t, dir)
	require.Equal(t, addresses(flagged), addresses(last))
	require.NoError(t, stop())
}

// Sidecars find the first one by its ready.json.
func TestASecondDevLeavesTheFirstOneAnnounced(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	_, stop := startDev(t, dir)
	err := run(t.Context(), []string{"dev", "--data-dir", dir}, nil, io.Discard)
	require.EqualError(t, err, "a dev authority serves from "+dir+" already (store: in use by another process). To start a second one beside it: forgeyard-authority dev --data-dir "+dir+"-2")
	require.FileExists(t, filepath.Join(dir, "ready.json"))
	require.NoError(t, stop())
}

func TestDevPrintsTheNextCommand(t *testing.T) {
	t.Parallel()
	state := t.TempDir()
	usual, other := filepath.Join(state, "forgeyard", "dev"), filepath.Join(t.TempDir(), "with space")
	for dir, want := range map[string]string{
		"":    "\n  forgeyard-sidecar dev --provider all='connect://*'\n",
		other: "\n  forgeyard-sidecar dev --authority '" + other + "' --provider all='connect://*'\n\nTo use `forgeyard` with this authority:\n\n  export 'FORGEYARD_CONFIG=" + other + "/operator.yaml'\n",
	} {
		ctx, stop := context.WithCancel(t.Context())
		out := &firstText{written: stop}
		require.NoError(t, run(ctx, []string{"dev", "--data-dir", dir, "--log.level", "error"}, []string{"XDG_STATE_HOME=" + state}, out))
		require.Contains(t, out.text, want)
	}
	require.FileExists(t, filepath.Join(usual, "admin.token"))
}

// firstText keeps what is printed, and calls written when it is.
type firstText struct {
	text    string
	written func()
}

func (f *firstText) Write(b []byte) (int, error) {
	f.text += string(b)
	f.written()
	return len(b), nil
}

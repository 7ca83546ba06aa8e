package main

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/shared/text/conffile"
	"github.com/forgeyard/concurrency/shared/transport/identity"
	"github.com/forgeyard/concurrency/sidecar"
)

func TestDevNamesTheCommandThatStartsAnAuthority(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	for _, c := range []struct {
		args, environ []string
		want          string
	}{
		{nil, []string{"XDG_STATE_HOME=" + dir}, "no dev authority serves from " + dir + "/forgeyard/dev. Start both with `forgeyard dev`, or the authority first, in another terminal: forgeyard-authority dev"},
		{[]string{"--authority", dir}, nil, "no dev authority serves from " + dir + ". Start one first, in another terminal: forgeyard-authority dev --data-dir " + dir},
		{nil, nil, `--authority "": must name the data directory of the dev authority: neither XDG_STATE_HOME nor HOME is set to an absolute path`},
	} {
		require.EqualError(t, runCLI(t.Context(), append([]string{"dev"}, c.args...), c.environ, io.Discard), c.want)
	}
}

func TestDevMarksADataDirectoryWhoseFormerAuthorityIsGone(t *testing.T) {
	t.Parallel()
	d := devSidecar{cfg: sidecar.Config{DataDir: t.TempDir()}}
	for _, authorityDir := range []string{t.TempDir(), t.TempDir()} {
		addresses := filepath.Join(authorityDir, defaultpath.AddressesFile)
		require.NoError(t, os.WriteFile(addresses, nil, 0o600))
		d.authorityDir = authorityDir
		require.NoError(t, d.markDataDir())
		require.NoError(t, d.markDataDir(), "a second start")
		target, err := os.Readlink(filepath.Join(d.cfg.DataDir, defaultpath.AddressesFile))
		require.NoError(t, err)
		require.Equal(t, addresses, target)
		require.NoError(t, os.Remove(addresses))
	}
}

// certified is the configuration of a sidecar that needs no authority to start, and
// names no socket.
func certified(t *testing.T, dir string) (path string) {
	t.Helper()
	ca, err := identity.NewCA(time.Now(), identity.DefaultTrustDomain)
	require.NoError(t, err)
	require.NoError(t, ca.Save(dir))
	key, csr, err := identity.NewNodeKey("n1")
	require.NoError(t, err)
	chain, err := ca.IssueNode(csr, identity.Node{Name: "n1", Tenants: []string{"acme"}}, time.Now(), time.Hour)
	require.NoError(t, err)
	cert, certKey := filepath.Join(dir, "node.pem"), filepath.Join(dir, "node-key.pem")
	require.NoError(t, identity.WritePair(cert, certKey, chain, key))
	text, err := yaml.Marshal(map[string]any{
		"node": "n1", "data_dir": filepath.Join(dir, "data"), "log": map[string]any{"level": "error"},
		"authority": map[string]any{"addresses": []string{"127.0.0.1:1"}, "ca_file": filepath.Join(dir, "ca.pem"), "certificate_file": cert, "key_file": certKey},
	})
	require.NoError(t, err)
	path = filepath.Join(dir, "sidecar.yaml")
	require.NoError(t, os.WriteFile(path, text, 0o600))
	return path
}

// Scripts go on using the socket in the data directory, and everything else finds the
// same sidecar without a name.
func TestASidecarWithoutAConfiguredSocketIsFound(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	environ := []string{"XDG_RUNTIME_DIR=" + dir}
	cfg := sidecar.DefaultConfig()
	require.NoError(t, conffile.Load(&cfg, conffile.Sources{Path: certified(t, dir)}))
	ctx, stop := context.WithCancel(t.Context())
	served, ended := make(chan sidecar.Ready, 1), make(chan error, 1)
	go func() {
		ended <- runSidecar(ctx, loadedConfig{Config: cfg}, environ, reloader{}, func(r sidecar.Ready) { served <- r })
	}()
	select {
	case r := <-served:
		require.Equal(t, filepath.Join(dir, "data", "sidecar.sock"), r.Socket)
	case err := <-ended:
		t.Fatalf("it ended: %v", err)
	}
	for _, args := range [][]string{{"status"}, {"status", "--socket", filepath.Join(dir, "data", "sidecar.sock")}} {
		var out bytes.Buffer
		require.NoError(t, runCLI(t.Context(), args, environ, &out))
		require.Contains(t, out.String(), `"node":"n1"`)
	}
	stop()
	require.NoError(t, <-ended)
	require.NoFileExists(t, filepath.Join(dir, "forgeyard", "sidecar.sock"))
}

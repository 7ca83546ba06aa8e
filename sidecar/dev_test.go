package sidecar_test

import (
	"encoding/json"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/host/defaultpath"
	"github.com/forgeyard/concurrency/sidecar"
)

// devAuthority is the directory of one that serves.
func devAuthority(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { l.Close() })
	write(t, filepath.Join(dir, defaultpath.ReadyFile), defaultpath.DevAuthority{
		Nodes:         "127.0.0.1:1",
		OperatorAPI:   "127.0.0.1:2",
		Ops:           l.Addr().String(),
		CA:            "/ca.pem",
		JoinTokenFile: "/join.token",
	})
	return dir
}

func write(t *testing.T, path string, value any) {
	t.Helper()
	text, err := json.Marshal(value)
	require.NoError(t, err)
	require.NoError(t, os.MkdirAll(filepath.Dir(path), 0o700))
	require.NoError(t, os.WriteFile(path, text, 0o600))
}

func TestDevMakesAWholeConfiguration(t *testing.T) {
	t.Parallel()
	dir, cfg := devAuthority(t), sidecar.DefaultConfig()
	_, err := sidecar.Dev(sidecar.DevOptions{Authority: dir, Providers: []string{"plans=http://127.0.0.1:8080", "db=tcp://127.0.0.1:5432"}}, &cfg)
	require.NoError(t, err)
	require.NoError(t, cfg.Validate())
	require.Equal(t, filepath.Join(dir, "sidecar"), cfg.DataDir)
	require.Equal(t, defaultpath.DevSocket(dir), cfg.Socket())
}

func TestDevSaysWhichDirectoryIsTooLong(t *testing.T) {
	t.Parallel()
	cfg, long := sidecar.DefaultConfig(), "/"+strings.Repeat("x", 100)
	_, err := sidecar.Dev(sidecar.DevOptions{Authority: devAuthority(t), DataDir: long}, &cfg)
	require.ErrorContains(t, err, `--data-dir "`+long+`": is too long for the socket`)
}

// The certificate in the data directory is for the name of the first start, and a
// laptop may have another one in each network.
func TestDevKeepsTheNodesName(t *testing.T) {
	t.Parallel()
	dir := devAuthority(t)
	write(t, filepath.Join(dir, "sidecar", "ready.json"), sidecar.Ready{Node: "former"})
	for asked, want := range map[string]string{"": "former", "other": "other"} {
		cfg := sidecar.DefaultConfig()
		_, err := sidecar.Dev(sidecar.DevOptions{Authority: dir, Node: asked}, &cfg)
		require.NoError(t, err)
		require.Equal(t, want, cfg.Node)
	}
}

func TestDevSaysWhatIsWrongWithAProvider(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"plans":                        `--provider "plans": must read NAME=URL with a URL that starts with connect://, http://, https://, tcp:// or unix://, for example plans=http://127.0.0.1:8080`,
		"=http://127.0.0.1":            `--provider "=http://127.0.0.1": must read NAME=URL`,
		"plans=127.0.0.1:8080":         `--provider "plans=127.0.0.1:8080": must read NAME=URL`,
		"plans=localhost:8080":         `--provider "plans=localhost:8080": must read NAME=URL`,
		"plans=http://[::1":            `--provider "plans=http://[::1": url: `,
		"a/b=http://127.0.0.1":         `--provider "a/b=http://127.0.0.1": name "a/b": must be a plain path segment`,
		"plans=ftp://127.0.0.1/":       `must be http:// or https:// with a host`,
		"plans=http://127.0.0.1:99999": `--provider "plans=http://127.0.0.1:99999": url "http://127.0.0.1:99999": the port must be a number from 1 to 65535`,
		"plans=http://127.0.0.1/?":     "",
	} {
		cfg := sidecar.DefaultConfig()
		_, err := sidecar.Dev(sidecar.DevOptions{Authority: t.TempDir(), Providers: []string{text}}, &cfg)
		if want == "" {
			require.ErrorIs(t, err, defaultpath.ErrNotServing, text)
			continue
		}
		require.ErrorContains(t, err, want)
	}
	cfg := sidecar.DefaultConfig()
	_, err := sidecar.Dev(sidecar.DevOptions{Authority: t.TempDir(), Providers: []string{"a=http://x", "a=http://y"}}, &cfg)
	require.EqualError(t, err, `--provider "a=http://y": there is a provider a already, with the URL http://x`)
	_, err = sidecar.Dev(sidecar.DevOptions{Authority: t.TempDir(), Providers: []string{"my-plans=http://x", "my.plans=http://y"}}, new(sidecar.DefaultConfig()))
	require.EqualError(t, err, `--provider "my.plans=http://y": name "my.plans": must be changed, because provider "my-plans" has the same variable FORGEYARD_URL_MY_PLANS`)
}

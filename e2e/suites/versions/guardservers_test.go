package versions_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/released"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const buildGuardsScript = `
go build -o "$1/new" ./testdata/guards
git -C "$2" archive "$3" go.mod go.sum shared proto | tar -x -C "$1"
cp -r testdata/guards "$1"
go build -C "$1" -trimpath -buildvcs=false -o old ./guards`

// buildGuards returns a folder with two builds of testdata/guards, each under the name of its version.
func buildGuards(t *testing.T, from release) string {
	t.Helper()
	require.NoError(t, released.FindCommit(t.Context(), root, from.commit))
	dir := t.TempDir()
	out, err := exec.CommandContext(t.Context(), "sh", "-ec", buildGuardsScript, "sh", dir, root, from.commit).CombinedOutput()
	require.NoError(t, err, "%s", out)
	return dir
}

// startGuards starts a program of buildGuards, and returns a handler that leads to it.
func startGuards(t *testing.T, program, dir, publicKeys string) http.Handler {
	t.Helper()
	listener, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	require.NoError(t, err)
	defer listener.Close()
	file, err := listener.File()
	require.NoError(t, err)
	defer file.Close()
	process, err := cluster.Start(cluster.Command{
		Name:    "guards",
		Path:    program,
		Args:    []string{filepath.Join(dir, "states.db"), publicKeys},
		Dir:     dir,
		Prepare: func(cmd *exec.Cmd) { cmd.ExtraFiles = []*os.File{file} },
	})
	require.NoError(t, err)
	t.Cleanup(func() { process.Kill() })
	transport := &http.Transport{Protocols: &http.Protocols{}}
	transport.Protocols.SetUnencryptedHTTP2(true)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: listener.Addr().String()})
	proxy.Transport = transport
	return proxy
}

// newGitServer serves /shop.git, whose hook is the command of v.
func newGitServer(t *testing.T, v version, dir string) http.Handler {
	t.Helper()
	mustRunGit(t, dir, "init", "--bare", "shop.git")
	hook := fmt.Sprintf("#!/bin/sh\nexec '%s/forgeyard' guard pre-receive 'refs/heads/*=acme/custom:*'\n", v.bin)
	exectest.Write(t, filepath.Join(dir, "shop.git/hooks/pre-receive"), []byte(hook))
	return &cgi.Handler{
		Path: filepath.Join(mustRunGit(t, dir, "--exec-path"), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=ci"},
	}
}

func mustRunGit(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, err := released.RunGit(t.Context(), dir, args...)
	require.NoError(t, err)
	return out
}

func fetchPublicKeys(t *testing.T, a *cluster.Authority) string {
	t.Helper()
	pool, err := identity.LoadPool(a.CA)
	require.NoError(t, err)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: identity.ClientTLS(nil, pool, "")}}
	defer client.CloseIdleConnections()
	resp, err := client.Get("https://" + a.OperatorAPI + "/v1/fencing-keys")
	require.NoError(t, err)
	defer resp.Body.Close()
	keys, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(keys)
}

// balancer stands before a guard. It can respond to a write with a timeout, and deliver that write later.
type balancer struct {
	url        string
	guard      http.Handler
	delaysNext atomic.Bool
	delayed    atomic.Pointer[http.Request]
}

func startBalancer(t *testing.T, guard http.Handler) *balancer {
	b := &balancer{guard: guard}
	server := httptest.NewUnstartedServer(b)
	server.Config.Protocols = &http.Protocols{}
	server.Config.Protocols.SetHTTP1(true)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	t.Cleanup(server.Close)
	b.url = server.URL
	return b
}

func (b *balancer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		panic(http.ErrAbortHandler)
	}
	whole := r.Clone(context.Background())
	whole.Body = io.NopCloser(bytes.NewReader(body))
	if r.Method != http.MethodGet && b.delaysNext.Swap(false) {
		b.delayed.Store(whole)
		w.WriteHeader(http.StatusGatewayTimeout)
		return
	}
	b.guard.ServeHTTP(w, whole)
}

// deliverDelayed returns the headers, trailers and body of the guard's response.
func (b *balancer) deliverDelayed(t *testing.T) string {
	t.Helper()
	r := b.delayed.Swap(nil)
	require.NotNil(t, r, "the write has not reached the balancer")
	w := httptest.NewRecorder()
	b.guard.ServeHTTP(w, r)
	return fmt.Sprint(w.Header(), w.Body)
}

package packages_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// waitTimeout is for a busy machine; nothing waits that long when all is well.
const waitTimeout = time.Minute

const socket = "/run/forgeyard-sidecar/local.sock"

// site is a file system with the three programs.
type site struct {
	*testing.T
	root               string
	authority, sidecar account
}

// account is whom a daemon runs as.
type account struct{ uid, gid uint32 }

func (a account) chrootAttributes(root string) *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Chroot: root, Credential: &syscall.Credential{Uid: a.uid, Gid: a.gid}, Pdeathsig: syscall.SIGKILL}
}

func (s site) path(name string) string { return filepath.Join(s.root, name) }

// writeFile puts a file where only root and the daemon can read it.
func (s site) writeFile(name string, text []byte, reader account) {
	s.Helper()
	require.NoError(s, os.WriteFile(s.path(name), text, 0o640))
	require.NoError(s, os.Chown(s.path(name), 0, int(reader.gid)))
	require.NoError(s, os.Chmod(s.path(name), 0o640))
}

// runProgram runs a program to its end, as the owner of a daemon would.
func (s site) runProgram(as account, args ...string) string {
	s.Helper()
	cmd := exec.CommandContext(s.Context(), args[0], args[1:]...)
	cmd.Dir, cmd.SysProcAttr = "/", as.chrootAttributes(s.root)
	var errOut bytes.Buffer
	cmd.Stderr = &errOut
	out, err := cmd.Output()
	require.NoError(s, err, "%s:\n%s%s", strings.Join(args, " "), out, errOut.String())
	return string(out)
}

// startDaemon starts a program that ends with the test.
func (s site) startDaemon(as account, args ...string) *cluster.Process {
	s.Helper()
	p, err := cluster.Start(cluster.Command{
		Name: filepath.Base(args[0]),
		Path: args[0],
		Args: args[1:],
		Dir:  s.TempDir(),
		Prepare: func(cmd *exec.Cmd) {
			cmd.Dir, cmd.SysProcAttr = "/", as.chrootAttributes(s.root)
			cmd.SysProcAttr.Setpgid = true
		},
	})
	require.NoError(s, err)
	s.Cleanup(func() { require.NoError(s, p.Stop()) })
	return p
}

// waitUntilReady asks a daemon until it is ready.
func (s site) waitUntilReady(p *cluster.Process, ops string) {
	s.Helper()
	if !poll.Until(waitTimeout, 20*time.Millisecond, func() bool {
		if resp, err := http.Get("http://" + ops + "/readyz"); err == nil {
			resp.Body.Close()
			if resp.StatusCode == http.StatusOK {
				return true
			}
		}
		select {
		case <-p.Gone():
			s.Fatalf("%s ended before it was ready:\n%s", p.Name, p.Tail())
		default:
		}
		return false
	}) {
		s.Fatalf("%s is not ready:\n%s", p.Name, p.Tail())
	}
}

// rootAccount is who sets the daemons up.
func rootAccount() account { return account{} }

// configureDaemons does what an operator does: it sets up an authority on the embedded store,
// for the user that runs it, and a sidecar.
func (s site) configureDaemons(user, provider string) {
	s.Helper()
	s.runProgram(rootAccount(), "/usr/bin/forgeyard-authority", "init", "--host", "localhost", "--user", user)
	s.configureSidecar(provider)
}

// configureSidecar fills in the packaged configuration, for an authority on this machine.
func (s site) configureSidecar(provider string) {
	s.Helper()
	packaged, err := os.ReadFile("../../../deploy/packages/sidecar/sidecar.yaml")
	require.NoError(s, err)
	require.Contains(s, string(packaged), "authority.internal")
	filled := strings.ReplaceAll(string(packaged), "authority.internal", "localhost") +
		"\nops: {listen: 127.0.0.1:7410}\nproviders: [{name: plans, url: \"" + provider + "\"}]\n"
	s.writeFile("etc/forgeyard/sidecar.yaml", []byte(filled), s.sidecar)
}

// joinToken lets the sidecar enrol.
func (s site) joinToken() {
	s.Helper()
	token := s.runProgram(rootAccount(), "/usr/bin/forgeyard", "token", "create", "--tenant", "acme")
	s.writeFile("etc/forgeyard/join.token", []byte(token), s.sidecar)
}

// startProvider answers every request, and tells which it got.
func startProvider(t *testing.T) (url string, got <-chan *http.Request) {
	t.Helper()
	requests := make(chan *http.Request, 10)
	srv := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { requests <- r }))
	t.Cleanup(srv.Close)
	return srv.URL, requests
}

// protectedRequest takes a scope, changes something under it, and fails to do so
// again without it.
func (s site) protectedRequest(got <-chan *http.Request) {
	s.Helper()
	c, err := client.Dial(s.path(socket))
	require.NoError(s, err)
	defer c.Close()
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(s, err)
	hold, err := c.Acquire(s.Context(), prod, client.Wait(waitTimeout))
	require.NoError(s, err)
	part, err := hold.Of(prod)
	require.NoError(s, err)
	url := part.BaseURLs()["plans"] + "/plans/prod" // a released hold has none
	put := func() int {
		req, err := http.NewRequestWithContext(s.Context(), http.MethodPut, url, strings.NewReader("plan 1"))
		require.NoError(s, err)
		resp, err := http.DefaultClient.Do(req)
		require.NoError(s, err)
		resp.Body.Close()
		return resp.StatusCode
	}
	require.Equal(s, http.StatusOK, put())
	require.Equal(s, part.Token().String(), (<-got).Header.Get(guard.HeaderToken))
	unknown, err := hold.Release(s.Context())
	require.NoError(s, err)
	require.Zero(s, unknown)
	require.Equal(s, http.StatusPreconditionFailed, put())
	require.Empty(s, got, "a request without a lease reached the provider")
}

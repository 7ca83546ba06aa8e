package proxy_test

import (
	"bytes"
	"crypto/rand"
	"io"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// extendHold keeps the hold for a test that is slow on a busy machine.
func (b *bench) extendHold() {
	b.hold.Term.UncertainAt, b.hold.Term.Deadline = b.hold.Term.UncertainAt.Add(time.Hour), b.hold.Term.Deadline.Add(time.Hour)
	b.publishHold(func(*ownership.Term) {})
}

// startGitServer serves the repositories in dir with git's own server.
func startGitServer(t *testing.T, dir string) string {
	exectest.SkipIfShort(t)
	git, err := exec.LookPath("git")
	require.NoError(t, err)
	backend := &cgi.Handler{
		Path:   git,
		Args:   []string{"http-backend"},
		Stderr: io.Discard,
		Env: []string{
			"GIT_PROJECT_ROOT=" + dir, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=ci", "GIT_CONFIG_NOSYSTEM=1",
		},
	}
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // package cgi takes no chunked body
		r.Body = io.NopCloser(bytes.NewReader(body))
		r.ContentLength = int64(len(body))
		r.TransferEncoding = nil
		backend.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	return srv.Listener.Addr().String()
}

func TestAPushThatTheRemoteRejectsIsNoSuccess(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	dir := t.TempDir()
	b := setup(t, startGitServer(t, dir), optionsFromProfile(t, "git"))
	b.extendHold()
	sh := func(script string) (string, error) {
		cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + os.Getenv("PATH"), "HOME=" + dir, "GIT_CONFIG_NOSYSTEM=1", "REMOTE=" + b.proxyURL("/shop.git")}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	large := make([]byte, 128<<10) // above http.postBuffer, so git sends a check first
	rand.Read(large)
	require.NoError(t, os.WriteFile(filepath.Join(dir, "large"), large, 0o600))
	out, err := sh(`git init -q --bare shop.git; git init -q .; git config http.postBuffer 70000
		git config -f shop.git/config receive.hideRefs refs/heads/closed; git config -f shop.git/config receive.autogc false
		git add large; git -c maintenance.auto=false -c user.name=ci -c user.email=ci@example.com commit -qm large`)
	require.NoError(t, err, out)
	for i, tc := range []struct {
		refs, reason string
		want         effect.State
	}{
		{"HEAD:refs/heads/main", "", effect.Succeeded},
		{"HEAD:refs/heads/closed", `the provider rejected "refs/heads/closed" with "deny updating a hidden ref"`, effect.Failed},
		{"HEAD:refs/heads/closed HEAD:refs/heads/a", "done in part: the provider rejected 1 of 2 refs", effect.Failed},
	} {
		out, err := sh(`git push "$REMOTE" ` + tc.refs)
		require.Equal(t, tc.want == effect.Succeeded, err == nil, out)
		e := b.awaitOutcome()
		require.Equal(t, tc.want, e.State, tc.refs)
		require.Contains(t, e.Reason, tc.reason)
		require.Len(t, b.journal.List(journal.Filter{}), i+1, "one effect for each push")
	}
}

package main

import (
	"fmt"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// repository is a bare one whose hook is this program.
type repository struct{ dir string }

// guarded makes one; after is what its hook does once the push was admitted.
func guarded(t *testing.T, after string) repository {
	t.Helper()
	exectest.SkipIfShort(t)
	r := repository{filepath.Join(t.TempDir(), "shop.git")}
	r.git(t, ".", "init", "-q", "--bare", "-b", "main", r.dir)
	r.git(t, r.dir, "config", "receive.advertisePushOptions", "true")
	self, err := os.Executable()
	require.NoError(t, err)
	hook := fmt.Sprintf("#!/bin/sh\n%s=1 '%s' guard pre-receive 'refs/heads/*=acme/merge-target:shop/*' || exit 1\n%s\n", asProgram, self, after)
	exectest.Write(t, filepath.Join(r.dir, "hooks", "pre-receive"), []byte(hook))
	return r
}

func (r repository) git(t *testing.T, dir string, args ...string) string {
	t.Helper()
	out, err := r.try(dir, nil, args...)
	require.NoError(t, err, "git %v: %s", args, out)
	return strings.TrimSpace(out)
}

func (r repository) try(dir string, environ []string, args ...string) (string, error) {
	cmd := exec.Command("git", append([]string{"-C", dir}, args...)...)
	cmd.Env = append(os.Environ(), "GIT_CONFIG_NOSYSTEM=1", "GIT_CONFIG_GLOBAL=/dev/null",
		"GIT_AUTHOR_NAME=t", "GIT_AUTHOR_EMAIL=t@t", "GIT_COMMITTER_NAME=t", "GIT_COMMITTER_EMAIL=t@t")
	cmd.Env = append(cmd.Env, environ...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// clone has one commit more than the repository.
func (r repository) clone(t *testing.T, commit string) string {
	t.Helper()
	dir := filepath.Join(t.TempDir(), commit)
	r.git(t, ".", "clone", "-q", r.dir, dir)
	r.git(t, dir, "commit", "-q", "--allow-empty", "-m", commit)
	return dir
}

func (r repository) head(t *testing.T) string {
	t.Helper()
	return r.git(t, r.dir, "log", "-1", "--format=%s", "main")
}

func fenced(token, lease string) string {
	return "--push-option=fence=acme/merge-target:shop/main," + token + "," + lease
}

// TestFC60_FC61_AStalePushCanNeitherWriteNorDelete with the real git, by a push
// option and by the environment of a run.
func TestFC60_FC61_AStalePushCanNeitherWriteNorDelete(t *testing.T) {
	t.Parallel()
	r := guarded(t, "")
	older := r.clone(t, "old")
	r.git(t, older, "push", fenced("7", "A"), "origin", "HEAD:main")
	newer := r.clone(t, "new")
	r.git(t, newer, "push", fenced("9", "B"), "origin", "HEAD:main")
	for _, push := range [][]string{{"--force", "origin", "HEAD:main"}, {"--force", "origin", ":main"}, {"--force", "origin", "HEAD:free", "HEAD:main"}} {
		out, err := r.try(older, nil, append([]string{"push", fenced("7", "A")}, push...)...)
		require.Error(t, err)
		require.Contains(t, out, "remote: forgeyard: ")
		out, err = r.try(older, []string{"FORGEYARD_SCOPE=acme/merge-target:shop/main", "FORGEYARD_EPOCH=7", "FORGEYARD_LEASE=A"},
			"push", "--force", "origin", "HEAD:main")
		require.Error(t, err)
		require.Contains(t, out, "token 7 of acme/merge-target:shop/main is below 9, which was accepted before")
		require.Equal(t, "new", r.head(t))
	}
	out, err := r.try(older, nil, "push", "--force", "origin", "HEAD:main")
	require.Error(t, err)
	require.Contains(t, out, "no fencing token")
	r.git(t, older, "push", "origin", "HEAD:refs/tags/v1")
}

// TestAnAdmittedPushThatStoodStillDoesNotLand: it was admitted before the newer
// holder came, and reaches the ref after him.
func TestAnAdmittedPushThatStoodStillDoesNotLand(t *testing.T) {
	t.Parallel()
	r := guarded(t, `[ "$STOOD" = "" ] || { echo admitted > "$STOOD/entered"; read -r go < "$STOOD/leave"; }`)
	r.git(t, r.clone(t, "first"), "push", fenced("5", "0"), "origin", "HEAD:main")
	older := r.clone(t, "old")
	newer := r.clone(t, "new")
	stood := t.TempDir()
	for _, name := range []string{"entered", "leave"} {
		require.NoError(t, syscall.Mkfifo(filepath.Join(stood, name), 0o600))
	}
	type result struct {
		out string
		err error
	}
	done := make(chan result, 1)
	go func() {
		out, err := r.try(older, []string{"STOOD=" + stood}, "push", "--force", fenced("7", "A"), "origin", "HEAD:main")
		done <- result{out, err}
	}()
	text, err := os.ReadFile(filepath.Join(stood, "entered")) // waits for the hook
	require.NoError(t, err)
	require.Equal(t, "admitted\n", string(text))
	r.git(t, newer, "push", fenced("9", "B"), "origin", "HEAD:main")
	require.NoError(t, os.WriteFile(filepath.Join(stood, "leave"), []byte("go\n"), 0o600))
	late := <-done
	require.Error(t, late.err, late.out)
	require.Contains(t, late.out, "remote rejected")
	require.Equal(t, "new", r.head(t))
}

// TestTheHeadersOfASidecarReachTheHook through git http-backend.
func TestTheHeadersOfASidecarReachTheHook(t *testing.T) {
	t.Parallel()
	r := guarded(t, "")
	r.git(t, r.dir, "config", "http.receivepack", "true")
	srv := httptest.NewServer(&cgi.Handler{
		Path: filepath.Join(r.git(t, ".", "--exec-path"), "git-http-backend"),
		Root: "/",
		Env:  []string{"GIT_PROJECT_ROOT=" + filepath.Dir(r.dir), "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=controller"},
	})
	t.Cleanup(srv.Close)
	dir := r.clone(t, "first")
	push := func(token, lease string) (string, error) {
		return r.try(dir, nil, "-c", "http.extraHeader=Fencing-Token: "+token, "-c", "http.extraHeader=Fencing-Lease: "+lease,
			"-c", "http.extraHeader=Fencing-Scope: acme/merge-target:shop/main", "push", "--force", srv.URL+"/shop.git", "HEAD:main")
	}
	out, err := push("9", "B")
	require.NoError(t, err, out)
	r.git(t, dir, "commit", "-q", "--allow-empty", "-m", "second")
	out, err = push("7", "A")
	require.Error(t, err)
	require.Contains(t, out, "is below 9")
	require.Equal(t, "first", r.head(t))
}

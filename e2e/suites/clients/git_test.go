package clients_test

import (
	"net/http"
	"net/http/cgi"
	"path/filepath"
	"strings"
	"testing"
)

func TestClientsOfGitWorkAndAreFenced(t *testing.T) { tryAll(t, gitClients()) }

func gitClients() []client {
	const commit = "cd shop; git commit -q --allow-empty -m "
	return []client{{
		program: program{"git", []string{"git"}, "git --version"},
		server:  server{program: program{name: "git http-backend"}, profile: "git", start: startGitBackend},
		connect: `repo="$FORGEYARD_URL_SERVICE/shop.git"; cd shop`,
		prepare: joinLines("git config --global user.name ci", "git config --global user.email ci@example.com", "git init -q -b main shop", commit+"first"),
		commands: []command{
			{kind: fenced, name: "push", script: `git push "$repo" main`, prints: "[new branch]"},
			{kind: fenced, name: "push --atomic --tags", prepare: commit + "second; git tag v1", script: `git push --atomic --tags "$repo" main main:next`, prints: "[new tag]"},
			{
				kind: fenced, name: "push --force-with-lease", prepare: commit + "amended --amend",
				script: `git push --force-with-lease=main:v1 "$repo" main`, prints: "forced update",
			},
			{kind: fenced, name: "push --delete", script: `git push --delete "$repo" next`, prints: "[deleted]"},
			{kind: unfenced, name: "clone", script: `rm -rf ../copy; git clone "$repo" ../copy; git -C ../copy log --format=%s`, prints: "amended\nfirst"},
			{kind: unfenced, name: "fetch", script: `git fetch "$repo" v1; git log --format=%s FETCH_HEAD`, prints: "second\nfirst"},
			{kind: unfenced, name: "ls-remote", script: `git ls-remote "$repo"`, prints: "refs/tags/v1"},
			{
				kind: unfenced, name: "push (to a remote that is not the sidecar)",
				script: `git push "$SERVICE/shop.git" "main:refs/heads/by-$FORGEYARD_EPOCH"`, prints: "[new branch]",
			},
		},
	}}
}

func startGitBackend(s *site) http.Handler {
	s.runShell("git init -q --bare -b main ../shop.git")
	return &cgi.Handler{
		Path: filepath.Join(strings.TrimSpace(s.runShell("git --exec-path")), "git-http-backend"),
		Root: "/",
		Dir:  s.dir,
		Env:  []string{"GIT_PROJECT_ROOT=" + s.dir, "GIT_HTTP_EXPORT_ALL=1", "REMOTE_USER=ci"},
	}
}

package clients_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// confinedCall is a command in two forms. In the direct one, $HOST is the name or the address of the service.
type confinedCall struct{ client, through, prints, direct string }

func confinedCalls() []confinedCall {
	return []confinedCall{{
		client: "curl", prints: "deployed",
		through: `curl -sSf -d 1 "$FORGEYARD_URL_PLANS/deploy"`,
		direct:  `curl -sSf -d 1 "http://$HOST:$PLANS_PORT/deploy"`,
	}, {
		client: "git push", prints: "[new branch]",
		through: `git -C shop push "$FORGEYARD_URL_GIT/shop.git" "main:$NAME"`,
		direct:  `git -C shop push "http://$HOST:$GIT_PORT/shop.git" "main:$NAME-$HOST"`,
	}, {
		client: "kubectl", prints: "created",
		through: joinLines(kubeconfig, `kubectl create configmap "$NAME"`),
		direct:  `kubectl --server "https://$HOST:$CLUSTER_PORT" --insecure-skip-tls-verify --token dummy create configmap "$NAME-$HOST"`,
	}}
}

// confinedStack is three services behind a sidecar, on scopes that are only for confined jobs.
type confinedStack struct {
	site      *site
	forgeyard string
	logged    atomic.Int64 // requests at any of the services
}

func newConfinedStack(t *testing.T) *confinedStack {
	s := newSite(t)
	stack := fixture.NewIn(t, s.dir)
	c := &confinedStack{site: s, forgeyard: exectest.CopyForAll(t, stack.Forgeyard(), 0o755)}
	serve := func(name string, server http.Handler, secure bool) *recorder {
		rec := s.recordOn(net.IPv4(127, 0, 0, 1), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			c.logged.Add(1)
			server.ServeHTTP(w, r)
		}), secure)
		s.setenv(name + "_PORT=" + rec.url[strings.LastIndexByte(rec.url, ':')+1:])
		return rec
	}
	plans := serve("PLANS", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "deployed\n") }), false)
	git, api := serve("GIT", startGitBackend(s), false), serve("CLUSTER", startAPIServer(s), true)

	public := t.TempDir()
	stack.StartAuthority(cluster.Serving{
		Policy: map[string]any{
			"version": 1, "rules": []any{map[string]any{"match": "acme/*", "why": "no way around the sidecar", "confine": "required"}},
		},
		Timing: map[string]any{"lock_delay": "3s"},
	})
	ca, socket := filepath.Join(public, "ca.pem"), filepath.Join(public, "s")
	stack.StartSidecar(cluster.SidecarConfig{
		Node:    "runner-1",
		Session: patient,
		More: map[string]any{
			"local": map[string]any{"socket": socket}, "proxy": map[string]any{"listen": "127.0.0.1:0", "ca_file": ca},
			"providers": []any{
				map[string]any{"name": "plans", "url": plans.url},
				map[string]any{"name": "git", "url": git.url, "profile": "git"},
				map[string]any{"name": "cluster", "url": api.url, "profile": "kubernetes", "ca_file": api.caFile, "intercept": true},
			},
		},
	})
	exectest.Open(t, public, 0o755)
	require.NoError(t, os.Chmod(socket, 0o666))
	kubectl, err := exec.LookPath("kubectl")
	require.NoError(t, err)
	s.setenv("SIDECAR_CA="+ca, "SERVICE="+api.url, "FORGEYARD_SOCKET="+socket, "PATH="+filepath.Dir(exectest.CopyForAll(t, kubectl, 0o755))+":"+os.Getenv("PATH"))
	return c
}

// shellOf returns a function that runs a script as a user, in a directory of that user.
func (c *confinedStack) shellOf(t *testing.T, name string, uid uint32) func(script string, before ...string) (string, error) {
	home := t.TempDir()
	exectest.Open(t, home, 0o755)
	require.NoError(t, os.Chown(home, int(uid), int(uid)))
	return func(script string, before ...string) (string, error) {
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		args := append(before, "sh", "-ec", script)
		cmd := exec.CommandContext(ctx, args[0], args[1:]...)
		cmd.Dir, cmd.Env = home, append(c.site.env, "HOME="+home, "NAME="+name)
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uid, Gid: uid}}
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
}

// Promise: Under forgeyard run --confine a job reaches the network only through its sidecar, which fences its providers
// under their real names. A scope with confine: required is granted only to such a job.
// Limit: Root can leave the namespace, and a unix socket that is no provider stays reachable. A client of the API
// states that it is confined, and nothing checks that.
func TestAConfinedJobReachesServicesOnlyThroughTheSidecar(t *testing.T) {
	t.Parallel()
	requirePrograms(t, false, "curl", "git", "kubectl", "kube-apiserver", "etcd")
	exectest.NeedNamespaces(t)
	c := newConfinedStack(t)
	run := []string{c.forgeyard, "run", "--scope", scope, "--wait", waitTimeout.String()}
	confined := append(run[:len(run):len(run)], "--confine")
	for name, uid := range map[string]uint32{"root": 0, "user": 4711} {
		t.Run(name, func(t *testing.T) {
			sh := c.shellOf(t, name, uid)
			out, err := sh("git init -q -b main shop; git -C shop -c user.name=ci -c user.email=ci@example.com commit -q --allow-empty -m first")
			require.NoError(t, err, out)
			out, err = sh("true", slices.Concat(run, []string{"--lock-only"})...)
			require.EqualError(t, err, "exit status 117", out)
			require.Contains(t, out, "`forgeyard run --confine`")
			t.Logf("without --confine: %v\n%s", err, out)
			for _, call := range confinedCalls() {
				out, err := sh(joinLines(`echo "uid $(id -u)"`, call.through), confined...)
				require.NoError(t, err, out)
				require.Contains(t, out, fmt.Sprintf("uid %d\n", uid))
				require.Contains(t, out, call.prints)
				t.Logf("%s through the sidecar: the services have logged %d requests\n%s", call.client, c.logged.Swap(0), out)

				out, err = sh(joinLines("HOST=127.0.0.1", call.direct), append(confined, "-v")...)
				require.NoError(t, err, out)
				require.Regexp(t, `fenced requests: [1-9]`, out, "under the name of its provider")
				require.NotZero(t, c.logged.Swap(0))

				unlisted := joinLines("HOST=localhost", call.direct)
				out, err = sh(unlisted, confined...)
				require.Error(t, err, out)
				require.Zero(t, c.logged.Load(), "requests at the services")
				t.Logf("%s under a name that no provider has: %v, and the services have logged nothing\n%s", call.client, err, out)

				out, err = sh(unlisted)
				require.NoError(t, err, "the same call outside the job:\n%s", out)
				require.NotZero(t, c.logged.Swap(0))
			}
		})
	}
}

package versions_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

// A machine has a new command and an old sidecar until that is restarted, and an image may have an old command.
func TestConfine_ReachesProvidersWithEitherRelease(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	old, current := buildVersions(t, previousRelease(t))
	startServer := func() string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			fmt.Fprintln(w, r.URL.Path, "token:", r.Header.Get("Fencing-Token") != "")
		}))
		t.Cleanup(server.Close)
		return server.Listener.Addr().String()
	}
	plans := startServer()
	console := startServer()
	unlisted := startServer()
	providers := []any{map[string]any{"name": "plans", "url": "http://" + plans}, map[string]any{"name": "console", "url": "tcp://" + console}}

	for _, pair := range []struct{ command, sidecar version }{{old, current}, {current, old}} {
		dir := shortdir.New(t)
		authority := current.newStack(t, dir, nil).StartDevAuthority("")
		node := pair.sidecar.newStack(t, dir, authority).StartSidecar(cluster.SidecarConfig{
			Node:    "runner",
			Session: steadySession(),
			More:    map[string]any{"providers": providers, "proxy": map[string]any{"listen": "127.0.0.1:0"}},
		})

		script := fmt.Sprintf("curl -sS -d v41 %s/plans %s/console; curl -s %s || echo refused", plans, console, unlisted)
		script += fmt.Sprintf("; for i in 1 2 3; do curl -sS %s/again$i; done", console) // only the current release keeps a stream
		said := user{t, pair.command, authority}.startJob(node, "acme/environment:prod", script, "-v", "--confine", "--wait", "1m").requireExit(0)
		for _, line := range []string{"/plans token: true", "/console token: false", "\nrefused", "/again3 token: false", "fenced requests: 5"} {
			require.Contains(t, said, line, "the %s command", pair.command.name)
		}
	}
}

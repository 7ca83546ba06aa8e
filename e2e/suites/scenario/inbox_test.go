package scenario_test

import (
	"encoding/json"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/provider"
)

// inbox is a stack like that of `make up`, and somebody who types what the manual
// says into a shell of his own.
type inbox struct {
	*tale
	b        *bench
	plans    *provider.Provider
	home     string // where .run is
	env      []string
	commands []string
}

// TestFC62_I6_TheInboxOfUnknownEffects, told in testdata/inbox.txt: an answer is
// lost, the scope is closed until somebody has looked, and nothing is sent twice.
func TestFC62_I6_TheInboxOfUnknownEffects(t *testing.T) {
	t.Parallel()
	in := openInbox(t)
	in.scene("The provider takes a plan, and its answer is lost.")
	in.types(`forgeyard run --scope acme/environment:billing -- sh -c 'curl -sS -X PUT -H "Idempotency-Key: plan-7" -d "plan 7" "$FORGEYARD_URL_PLANS/plans/billing?answer=lost"'`)
	in.scene("Nobody gets the scope before a person has checked the provider.")
	in.types(`forgeyard run --scope acme/environment:billing -- true; echo "the next run exited with $?"`)
	in.types(`forgeyard effects --state unknown`)
	in.scene("Was it applied? The provider has what was sent.")
	in.types(`printf 'plan 7' | sha256sum; curl -sS "http://$(jq -r .plans .run/providers.json)/plans/billing" | sha256sum`)
	in.types(`forgeyard reconcile acme/environment:billing --reason "the answer to plan 7 was lost"`)
	in.sets("ID", `forgeyard evidence acme/environment:billing -o json | jq -r '.evidence.effects[].effect | select(.state == "unknown") | .id'`)
	in.types(`forgeyard resolve acme/environment:billing --effect "$ID" --outcome succeeded --seen "applied, same digest" --reopen "plan 7 is in force"`)
	in.scene("The scope is free. A repeat of the plan with its key gets the outcome, and the provider receives no second request.")
	in.learned("reconciled")
	in.types(`forgeyard run --scope acme/environment:billing -- sh -c 'curl -sS -X PUT -H "Idempotency-Key: plan-7" -d "plan 7" "$FORGEYARD_URL_PLANS/plans/billing?answer=lost"'`)
	in.got("/plans/billing", 1)
	in.documented()

	in.scene("Where the provider's routes say how to look, the sidecar does it, and nobody has to.")
	in.types(`forgeyard run --scope acme/environment:prod -- sh -c 'curl -sS -X PUT -d "plan 8" "$FORGEYARD_URL_PROBED/plans/prod?answer=lost"' 2>/dev/null`) // it may be found out before the run ends, or not
	in.types(`forgeyard run --scope acme/environment:prod --wait 1m --patient -- echo free 2>/dev/null`)
	in.got("/plans/prod", 1)
	in.matches("testdata/inbox.txt")
}

func openInbox(t *testing.T) *inbox {
	t.Helper()
	b := reconciling(t)
	in := &inbox{tale: &tale{t: t}, b: b, plans: provider.New(), home: t.TempDir()}
	srv := httptest.NewServer(in.plans)
	t.Cleanup(srv.Close)
	node := b.sidecar(cluster.SidecarConfig{Node: "node-a", Session: patient(), Providers: []cluster.Provider{
		{Name: "plans", URL: srv.URL},
		{Name: "probed", URL: srv.URL, Routes: []map[string]any{{
			"name": "put-plan", "methods": []string{"PUT"}, "path": "/plans/{name}", "kind": "mutation", "retry_safety": "inspect-before-retry",
			"probe": map[string]any{"path": "/plans/{name}", "window": "2s", "answers": []any{
				map[string]any{"status": 200, "at": "body:sha256", "is": "{body:sha256}", "says": "applied"},
			}},
		}}},
	}})
	in.env = append(os.Environ(), "PATH="+b.opts.Bin+":"+os.Getenv("PATH"), "FORGEYARD_CONFIG="+b.authority.OperatorConfig, "FORGEYARD_SOCKET="+node.Socket)
	require.NoError(t, os.Symlink(b.opts.Dir, filepath.Join(in.home, ".run")))
	text, err := json.Marshal(map[string]string{"plans": srv.Listener.Addr().String()})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(b.opts.Dir, "providers.json"), text, 0o600))
	return in
}

// types runs a line and tells what its person reads.
func (in *inbox) types(line string) {
	in.t.Helper()
	in.commands = append(in.commands, line)
	in.tell("$ %s\n%s", line, strings.TrimRight(in.shell(line), "\n"))
}

// sets keeps the output of a line as a variable of the shell.
func (in *inbox) sets(name, line string) {
	in.t.Helper()
	in.commands = append(in.commands, name+"=$("+line+")")
	in.tell("$ %s=$(%s)", name, line)
	in.env = append(in.env, name+"="+strings.TrimSpace(in.shell(line)))
}

func (in *inbox) shell(line string) string {
	in.t.Helper()
	cmd := exec.CommandContext(in.t.Context(), "sh", "-c", line)
	cmd.Dir, cmd.Env = in.home, in.env
	out, err := cmd.CombinedOutput()
	require.NoError(in.t, err, "%s\n%s", line, out)
	return string(out)
}

// documented demands that the manual says to type what was typed so far.
func (in *inbox) documented() {
	in.t.Helper()
	page, err := os.ReadFile("../../../docs/guides/blocked-scopes.md")
	require.NoError(in.t, err)
	text := regexp.MustCompile(` *\\?\n +`).ReplaceAllString(string(page), " ") // lines that go on
	for _, line := range in.commands {
		for command := range strings.SplitSeq(line, "; ") {
			require.Contains(in.t, text, "\n"+command)
		}
	}
}

// learned waits until the node knows what somebody has resolved.
func (in *inbox) learned(state string) {
	in.t.Helper()
	require.Eventually(in.t, func() bool {
		return strings.Contains(in.b.operate("concurrency", "effects", "--state", state), state)
	}, time.Minute, 50*time.Millisecond)
}

// got counts what the provider got.
func (in *inbox) got(path string, want int) {
	in.t.Helper()
	n := 0
	for _, e := range in.plans.Log() {
		if e.Path == path {
			n++
		}
	}
	in.tell("    requests that the provider received: %d", n)
	require.Equal(in.t, want, n)
}

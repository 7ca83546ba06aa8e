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

// manualSession is a stack like that of `make up`, and somebody who types what the manual
// says into a shell of his own.
type manualSession struct {
	*transcript
	b        *bench
	plans    *provider.Provider
	home     string // where .run is
	env      []string
	commands []string
}

// TestFC62_I6_TheInboxOfUnknownEffects, told in testdata/inbox.txt: an answer is
// lost, the scope is closed until somebody has looked, and nothing is sent twice.
//
// Promise: An unknown outcome is settled only by proof, and the request is retried only where the service makes that
// safe.
// Limit: The sidecar looks for proof only on routes that say how, and with the caller's credentials. Otherwise an
// operator has to check. With the policy free nobody can settle the outcome: that machine keeps rejecting the
// idempotency key, so continue with a new key.
func TestFC62_I6_TheInboxOfUnknownEffects(t *testing.T) {
	t.Parallel()
	in := openInbox(t)
	in.addHeading("The provider takes a plan, and its answer is lost.")
	in.runAndRecord(`forgeyard run --scope acme/environment:billing -- sh -c 'curl -sS -X PUT -H "Idempotency-Key: plan-7" -d "plan 7" "$FORGEYARD_URL_PLANS/plans/billing?answer=lost"'`)
	in.addHeading("Nobody gets the scope before a person has checked the provider.")
	in.runAndRecord(`forgeyard run --scope acme/environment:billing -- true; echo "the next run exited with $?"`)
	in.runAndRecord(`forgeyard effects --state unknown`)
	in.addHeading("Was it applied? The provider has what was sent.")
	in.runAndRecord(`printf 'plan 7' | sha256sum; curl -sS "http://$(jq -r .plans .run/providers.json)/plans/billing" | sha256sum`)
	in.runAndRecord(`forgeyard reconcile acme/environment:billing --reason "the answer to plan 7 was lost"`)
	in.setVariable("ID", `forgeyard evidence acme/environment:billing -o json | jq -r '.evidence.effects[].effect | select(.state == "unknown") | .id'`)
	in.runAndRecord(`forgeyard resolve acme/environment:billing --effect "$ID" --outcome succeeded --seen "applied, same digest" --reopen "plan 7 is in force"`)
	in.addHeading("The scope is free. A repeat of the plan with its key gets the outcome, and the provider receives no second request.")
	in.waitForEffectState("reconciled")
	in.runAndRecord(`forgeyard run --scope acme/environment:billing -- sh -c 'curl -sS -X PUT -H "Idempotency-Key: plan-7" -d "plan 7" "$FORGEYARD_URL_PLANS/plans/billing?answer=lost"'`)
	in.requireReceived("/plans/billing", 1)
	in.requireDocumented()

	in.addHeading("Where the provider's routes say how to look, the sidecar does it, and nobody has to.")
	in.runAndRecord(`forgeyard run --scope acme/environment:prod -- sh -c 'curl -sS -X PUT -d "plan 8" "$FORGEYARD_URL_PROBED/plans/prod?answer=lost"' 2>/dev/null`) // it may be found out before the run ends, or not
	in.runAndRecord(`forgeyard run --scope acme/environment:prod --wait 1m --patient -- echo free 2>/dev/null`)
	in.requireReceived("/plans/prod", 1)
	in.requireMatchesFile("testdata/inbox.txt")
}

func openInbox(t *testing.T) *manualSession {
	t.Helper()
	b := startReconcilingBench(t)
	in := &manualSession{transcript: &transcript{t: t}, b: b, plans: provider.New(), home: t.TempDir()}
	srv := httptest.NewServer(in.plans)
	t.Cleanup(srv.Close)
	node := b.StartSidecar(cluster.SidecarConfig{
		Node:    "node-a",
		Session: longSession(),
		Providers: []cluster.Provider{
			{Name: "plans", URL: srv.URL},
			{Name: "probed", URL: srv.URL, Routes: []map[string]any{{
				"name": "put-plan", "methods": []string{"PUT"}, "path": "/plans/{name}", "kind": "mutation", "retry_safety": "inspect-before-retry",
				"probe": map[string]any{"path": "/plans/{name}", "window": "2s", "answers": []any{
					map[string]any{"status": 200, "at": "body:sha256", "is": "{body:sha256}", "says": "applied"},
				}},
			}}},
		},
	})
	in.env = append(os.Environ(), "PATH="+b.Bin+":"+os.Getenv("PATH"), "FORGEYARD_CONFIG="+b.Authority.OperatorConfig, "FORGEYARD_SOCKET="+node.Socket)
	require.NoError(t, os.Symlink(b.Dir, filepath.Join(in.home, ".run")))
	text, err := json.Marshal(map[string]string{"plans": srv.Listener.Addr().String()})
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(filepath.Join(b.Dir, "providers.json"), text, 0o600))
	return in
}

// runAndRecord runs a line and tells what its person reads.
func (in *manualSession) runAndRecord(line string) {
	in.t.Helper()
	in.commands = append(in.commands, line)
	in.addLine("$ %s\n%s", line, strings.TrimRight(in.runShell(line), "\n"))
}

// setVariable keeps the output of a line as a variable of the shell.
func (in *manualSession) setVariable(name, line string) {
	in.t.Helper()
	in.commands = append(in.commands, name+"=$("+line+")")
	in.addLine("$ %s=$(%s)", name, line)
	in.env = append(in.env, name+"="+strings.TrimSpace(in.runShell(line)))
}

func (in *manualSession) runShell(line string) string {
	in.t.Helper()
	cmd := exec.CommandContext(in.t.Context(), "sh", "-c", line)
	cmd.Dir, cmd.Env = in.home, in.env
	out, err := cmd.CombinedOutput()
	require.NoError(in.t, err, "%s\n%s", line, out)
	return string(out)
}

// requireDocumented demands that the manual says to type what was typed so far.
func (in *manualSession) requireDocumented() {
	in.t.Helper()
	page, err := os.ReadFile("../../../docs/examples/scripts/claim.sh")
	require.NoError(in.t, err)
	text := regexp.MustCompile(` *\\?\n +`).ReplaceAllString(string(page), " ") // lines that go on
	for _, line := range in.commands {
		for command := range strings.SplitSeq(line, "; ") {
			require.Contains(in.t, text, "\n"+command)
		}
	}
}

// waitForEffectState waits until the node knows what somebody has resolved.
func (in *manualSession) waitForEffectState(state string) {
	in.t.Helper()
	require.Eventually(in.t, func() bool {
		return strings.Contains(in.b.MustRun("concurrency", "effects", "--state", state), state)
	}, time.Minute, 50*time.Millisecond)
}

// requireReceived counts what the provider got.
func (in *manualSession) requireReceived(path string, want int) {
	in.t.Helper()
	n := 0
	for _, e := range in.plans.Log() {
		if e.Path == path {
			n++
		}
	}
	in.addLine("    requests that the provider received: %d", n)
	require.Equal(in.t, want, n)
}

package scenario_test

import (
	"encoding/pem"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// e2e/suites/confine interrupts confined runs. This file has the other ways to hold a scope.

const (
	coveredScope = "acme/environment:prod"
	// reopenedByTime is what the first job after a timed block reads.
	reopenedByTime = "was reopened without a check"
)

func startWithBothKeys(t *testing.T, rules ...any) *bench {
	rule := map[string]any{"match": "*/environment:*", "reopen_after": "2s", "reopen_covers": "interruptions"}
	return startWith(t, "sqlite", map[string]any{"version": 1, "rules": append([]any{rule}, rules...)})
}

// runNextJob returns the log of a job that waits, and is not patient.
func (b *bench) runNextJob(node *cluster.Sidecar) string {
	b.t.Helper()
	return b.runScriptAsJob(node, 0, "forgeyard run --wait 5m --scope "+coveredScope+" true")
}

func TestInterruption_OfAJobNeedsACheckWithoutARule(t *testing.T) {
	t.Parallel()
	for name, cancelledJob := range map[string]string{
		"run":     "forgeyard run --wait 5m --scope " + coveredScope + " -- sh -c 'kill -TERM $$' || true",
		"acquire": `eval "$(forgeyard acquire --wait 5m --for 1h --scope ` + coveredScope + `)"; FORGEYARD_CANCELLED_AT=now forgeyard release`,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := startWith(t, "sqlite", map[string]any{"version": 1})
			node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
			const reason = "remote work that it has started may still be running"

			require.Contains(t, b.runScriptAsJob(node, 0, cancelledJob), reason)
			require.Contains(t, b.runScriptAsJob(node, 118, "forgeyard run --wait 5m --scope "+coveredScope+" true"), reason)
			b.waitUntilExplained(coveredScope, "With reopen_after in the policy")

			b.runScriptAsJob(node, 0, "forgeyard reopen "+coveredScope+" --seen 'the rollout has ended'")
			b.runNextJob(node)
		})
	}
}

func TestInterruption_OfAnHTTPHolderGetsTheTime(t *testing.T) {
	t.Parallel()
	b := startWithBothKeys(t)
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	const acquire = `api() { curl -fsS --unix-socket "$FORGEYARD_SOCKET" "http://sidecar/v1/$1" -d "$2"; }
		HOLD=$(api acquire '{"scope": "` + coveredScope + `", "wait": "60s", "pid": '$$'}'); `

	b.runScriptAsJob(node, 0, acquire+`api release "$(echo "$HOLD" | jq '{hold_key}')"`)
	require.NotContains(t, b.runNextJob(node), reopenedByTime)

	b.runScriptAsJob(node, -1, acquire+"kill -9 $$")
	require.Contains(t, b.runNextJob(node), reopenedByTime)
}

func TestInterruption_OfAGoHolderGetsTheTime(t *testing.T) {
	t.Parallel()
	const endingVariable = "FORGEYARD_TEST_HOLDER_ENDING"
	if ending := os.Getenv(endingVariable); ending != "" {
		runGoHolder(t, ending)
		return
	}
	b := startWithBothKeys(t)
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	holder := fmt.Sprintf("exec %s -test.run '^%s$'", os.Args[0], t.Name())

	b.runScriptAsJob(node, 0, endingVariable+"=release "+holder)
	require.NotContains(t, b.runNextJob(node), reopenedByTime)

	b.runScriptAsJob(node, -1, endingVariable+"=kill "+holder)
	require.Contains(t, b.runNextJob(node), reopenedByTime)
}

// runGoHolder runs in a process of its own.
func runGoHolder(t *testing.T, ending string) {
	c, err := client.Dial(os.Getenv("FORGEYARD_SOCKET"))
	require.NoError(t, err)
	prod, err := scope.Parse(coveredScope)
	require.NoError(t, err)
	hold, err := c.Acquire(t.Context(), prod, client.Wait(time.Minute))
	require.NoError(t, err)
	if ending == "kill" {
		require.NoError(t, syscall.Kill(os.Getpid(), syscall.SIGKILL))
	}
	_, err = hold.Release(t.Context())
	require.NoError(t, err)
}

// One process of curl is the controller.
func TestInterruption_OfALeaderGetsTheTimeUnlessItStepsDown(t *testing.T) {
	t.Parallel()
	b := startWithBothKeys(t)
	files := t.TempDir()
	listen := fmt.Sprintf("127.%d.%d.1:6444", 1+rand.N(254), rand.N(256)) // no other test has this port
	node := b.startNodeForLeader(listen, files)
	writeLease := func(identity string) string {
		body := fmt.Sprintf(`{"spec": {"holderIdentity": %q, "leaseDurationSeconds": 600}}`, identity)
		url := "https://" + listen + "/apis/coordination.k8s.io/v1/namespaces/system/leases/shop"
		return fmt.Sprintf(" -fsS --cacert %s/ca.crt -X PUT --json '%s' %s", files, body, url)
	}
	b.runNextJob(node) // a candidate does not wait for an authority that has just started

	b.runScriptAsJob(node, 0, "curl --fail-early"+writeLease("a")+" --next"+writeLease(""))
	require.NotContains(t, b.runNextJob(node), reopenedByTime)

	b.runScriptAsJob(node, 0, "curl"+writeLease("b"))
	require.Contains(t, b.runNextJob(node), reopenedByTime)
}

// startNodeForLeader gives the sidecar an API server that accepts every request.
func (b *bench) startNodeForLeader(listen, files string) *cluster.Sidecar {
	apiServer := httptest.NewTLSServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	b.t.Cleanup(apiServer.Close)
	caFile := filepath.Join(b.Dir, "cluster-ca.pem")
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: apiServer.Certificate().Raw})
	require.NoError(b.t, os.WriteFile(caFile, ca, 0o600))
	provider := map[string]any{
		"name":    "cluster",
		"url":     apiServer.URL,
		"ca_file": caFile,
		"profile": "kubernetes",
		"leader":  map[string]any{"lease": "system/shop", "scope": coveredScope, "listen": listen, "dir": files},
	}
	return b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession(), More: map[string]any{"providers": []any{provider}}})
}

// No check can run without the report of the runner, so the job has to wait as it would without its check.
func TestLostRunner_LetsAJobWithACheckWaitForTheTime(t *testing.T) {
	t.Parallel()
	const staging = "acme/environment:staging"
	b := startWithBothKeys(t, map[string]any{"match": "*/environment:*", "check": "allowed", "reopen_after": "15s"})
	node := b.StartSidecar(cluster.SidecarConfig{Node: "node-a", Session: longSession()})
	hosted := b.StartSidecar(cluster.SidecarConfig{Node: "node-b", Session: longSession(), More: map[string]any{"job": map[string]any{"enabled": true}}})
	b.startRun(hosted, "", "", "--scope", coveredScope, "--scope", staging, "--wait", "5m").waitUntilStarted()
	queued := b.startRun(node, "", "", "--scope", coveredScope, "--wait", "5m", "--check", "exit 3")
	queued.waitUntilQueued()

	require.NoError(t, hosted.Kill())
	b.waitUntilExplained(staging, "It reopens by itself")
	late := b.startRun(node, "", "", "--scope", staging, "--wait", "5m", "--check", "exit 3")

	require.Contains(t, queued.requireExit(0), reopenedByTime)
	require.Contains(t, late.requireExit(0), reopenedByTime)
}

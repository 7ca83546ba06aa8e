package scenario_test

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"sync"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
	"github.com/forgeyard/concurrency/shared/guard/tfstate"
)

// plan changes nothing but the state. With a gate its apply says that it is under
// way, and goes on when somebody writes to the gate.
const plan = `
terraform {
  backend "http" {}
}
variable "by" {}
variable "gate" { default = "" }
resource "terraform_data" "plan" {
  input            = var.by
  triggers_replace = var.by
  provisioner "local-exec" {
    command = var.gate == "" ? "true" : "echo applying; read line < ${var.gate}"
  }
}
output "by" { value = terraform_data.plan.output }
`

// stateServer is a fenced state backend that counts what reaches it.
type stateServer struct {
	url      string
	mu       sync.Mutex
	receipts map[string][]string // by token: what changes something
}

func serveStates(t *testing.T) *stateServer {
	t.Helper()
	s := &stateServer{receipts: map[string][]string{}}
	states, err := tfstate.Open(filepath.Join(t.TempDir(), "states.db"), nil)
	require.NoError(t, err)
	t.Cleanup(func() { states.Close() })
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet {
			s.mu.Lock()
			token := r.Header.Get(guard.HeaderToken)
			s.receipts[token] = append(s.receipts[token], r.Method)
			s.mu.Unlock()
		}
		states.ServeHTTP(w, r)
	}))
	t.Cleanup(srv.Close)
	s.url = srv.URL
	return s
}

func (s *stateServer) receiptsOf(token string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.receipts[token]
}

// TestFC60_APausedTerraformApplyCannotWriteItsState: the machine of an apply stands
// still while it works, another one applies, and the first wants to write its state. It runs outside
// its `forgeyard run`, because the sidecar would otherwise kill it.
//
// Promise: If the machine of a terraform apply freezes while another one applies, the old one cannot overwrite the
// state.
// Limit: The old one may have changed resources before it froze.
func TestFC60_APausedTerraformApplyCannotWriteItsState(t *testing.T) {
	t.Parallel()
	terraform := guardtest.Terraform(t)
	b, states := startBench(t, "sqlite"), serveStates(t)
	const apply = `cd "$DIR"; echo "epoch $FORGEYARD_EPOCH"
		export TF_HTTP_ADDRESS="$FORGEYARD_URL_STATES/$FORGEYARD_SCOPE"
		export TF_HTTP_LOCK_ADDRESS="$TF_HTTP_ADDRESS" TF_HTTP_UNLOCK_ADDRESS="$TF_HTTP_ADDRESS"
		"$TERRAFORM" init -no-color && "$TERRAFORM" apply -no-color -auto-approve || { echo "terraform failed"; exit 1; }`
	runs := func(node, by, gate, script string) *freezableRun {
		dir := t.TempDir()
		require.NoError(t, os.WriteFile(filepath.Join(dir, "main.tf"), []byte(plan), 0o600))
		s := b.StartSidecar(cluster.SidecarConfig{Node: node, Session: longSession(), Providers: []cluster.Provider{{Name: "states", URL: states.url, Profile: "terraform"}}})
		return b.startFreezableRun(s, "acme/infra-env:prod", script, "TERRAFORM="+terraform, "DIR="+dir, "TF_VAR_by="+by, "TF_VAR_gate="+gate,
			"TF_IN_AUTOMATION=1", "CHECKPOINT_DISABLE=1", "TF_CLI_CONFIG_FILE="+os.DevNull)
	}
	require.NoError(t, syscall.Mkfifo(filepath.Join(b.Dir, "gate"), 0o600))
	gate, err := os.OpenFile(filepath.Join(b.Dir, "gate"), os.O_RDWR, 0) // with both ends neither waits for the other
	require.NoError(t, err)
	t.Cleanup(func() { gate.Close() })

	stale := runs("node-a", "ann", gate.Name(), "read -r line")
	outside := b.startOutside(stale, apply)
	older := outside.waitForLine("epoch ")[len("epoch "):]
	outside.waitForLine("(local-exec): applying")
	stale.freeze()
	require.Equal(t, []string{"LOCK"}, states.receiptsOf(older))
	fresh := runs("node-b", "op1", "", apply)
	newer := fresh.waitForLine("epoch ")[len("epoch "):]
	code, said := fresh.waitForExit()
	require.Zero(t, code, said)

	require.NoError(t, stale.node.Resume())
	_, err = fmt.Fprintln(gate)
	require.NoError(t, err)
	t.Log(outside.waitForLine("412"))
	outside.waitForLine("terraform failed")
	refused := countRejections(t, stale.node)
	t.Log(refused)
	// Once its node has given the lease back, the key of the hold is nobody's.
	require.Equal(t, 2, refused["lost"]+refused["superseded"]+refused["no-hold"], "the state, and the lock that it would open: %v", refused)
	stale.thawProcess(stale.run.Process.Pid)
	code, said = stale.waitForExit()
	require.NotZero(t, code, said)
	require.Equal(t, []string{"LOCK"}, states.receiptsOf(older), "nothing of the stale apply came through")
	require.Equal(t, []string{"LOCK", "POST", "UNLOCK"}, states.receiptsOf(newer))
	state := httpGet(t, states.url+"/acme/infra-env:prod")
	require.Regexp(t, `"value": ?"op1"`, state)
	require.NotContains(t, state, "ann")
}

// countRejections counts what a sidecar did not let out, by name.
func countRejections(t *testing.T, s *cluster.Sidecar) map[string]int {
	t.Helper()
	out := map[string]int{}
	for _, m := range regexp.MustCompile(`refused_calls_total{code="(.*)"} (\d+)`).FindAllStringSubmatch(httpGet(t, "http://"+s.Ops+"/metrics"), -1) {
		n, err := strconv.Atoi(m[2])
		require.NoError(t, err)
		out[m[1]] = n
	}
	return out
}

func httpGet(t *testing.T, url string) string {
	t.Helper()
	resp, err := http.Get(url)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(text)
}

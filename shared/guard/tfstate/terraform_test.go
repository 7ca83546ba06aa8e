package tfstate_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/guardtest"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const plan = `
terraform {
  backend "http" {}
}
variable "by" {}
resource "terraform_data" "plan" { input = var.by }
output "by" { value = terraform_data.plan.output }
`

// TestRealTerraform applies under two leases, one after the other; the headers are
// set on the way, as a sidecar does.
//
// Proxy trap 24: Clients that retry any method. hashicorp/go-retryablehttp retries every method, and Terraform's HTTP
// backend uses it with two retries by default (read in the source). The refusal codes keep it from retrying a refused
// write. If it retries any other write, the journal recognises the retry by its idempotency key, if there is one.
func TestRealTerraform(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	bin := guardtest.Terraform(t)
	s := serve(t)
	key, err := scope.Parse(prod)
	require.NoError(t, err)
	var holder atomic.Pointer[guard.Mark]
	sidecar := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		guard.SetHeader(r.Header, []guard.Key{{Scope: key}}, *holder.Load())
		s.backend.ServeHTTP(w, r)
	}))
	t.Cleanup(sidecar.Close)
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "main.tf"), []byte(plan), 0o600))
	terraform := func(m guard.Mark, args ...string) (string, error) {
		holder.Store(&m)
		address := sidecar.URL + "/" + prod
		cmd := exec.Command(bin, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "TF_HTTP_ADDRESS="+address, "TF_HTTP_LOCK_ADDRESS="+address, "TF_HTTP_UNLOCK_ADDRESS="+address,
			"TF_IN_AUTOMATION=1", "CHECKPOINT_DISABLE=1", "TF_CLI_CONFIG_FILE="+os.DevNull)
		out, err := cmd.CombinedOutput()
		return string(out), err
	}
	a, b := guard.Mark{Epoch: 7, Lease: "A"}, guard.Mark{Epoch: 9, Lease: "B"}
	out, err := terraform(a, "init", "-no-color")
	require.NoError(t, err, out)
	out, err = terraform(a, "apply", "-no-color", "-auto-approve", "-var=by=ann")
	require.NoError(t, err, out)
	left := lease{t, s, a}
	left.expect(200, "LOCK", "", `{"ID": "left behind"}`)
	out, err = terraform(b, "apply", "-no-color", "-auto-approve", "-var=by=op1")
	require.NoError(t, err, out)
	out, err = terraform(a, "apply", "-no-color", "-auto-approve", "-var=by=ann")
	require.Error(t, err)
	require.Contains(t, out, "412")
	out, err = terraform(a, "output", "-raw", "by")
	require.NoError(t, err, out)
	require.Equal(t, "op1", out)
}

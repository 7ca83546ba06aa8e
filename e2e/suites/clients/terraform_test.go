package clients_test

import (
	"net/http"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard/tfstate"
)

// mainTF needs no plug-in. Its provisioner stands for the calls of a plug-in to a cloud.
const mainTF = `cat >main.tf <<'END'
terraform {
  backend "http" {}
}
variable "release" { default = "one" }
resource "terraform_data" "web" {
  input            = var.release
  triggers_replace = var.release
  provisioner "local-exec" { command = "echo deployed ${var.release} >cloud" }
}
output "release" { value = terraform_data.web.output }
END`

func TestClientsOfTerraformWorkAndAreFenced(t *testing.T) { tryAll(t, terraformClients()) }

func terraformClients() []client {
	return []client{{
		program: program{"OpenTofu", []string{"tofu"}, "tofu version"},
		server:  server{program: program{name: "the state guard"}, profile: "terraform", start: startStateGuard},
		prepare: mainTF,
		refusal: "412",
		connect: `export TF_IN_AUTOMATION=1 TF_INPUT=0 TF_CLI_ARGS=-no-color TF_HTTP_ADDRESS="$FORGEYARD_URL_SERVICE/$FORGEYARD_SCOPE"
			export TF_HTTP_LOCK_ADDRESS="$TF_HTTP_ADDRESS" TF_HTTP_UNLOCK_ADDRESS="$TF_HTTP_ADDRESS"`,
		commands: []command{
			{kind: unfenced, name: "init", script: "tofu init", prints: "successfully initialized"},
			{kind: fenced, name: "plan (it locks the state)", script: "tofu plan", prints: "1 to add"},
			{kind: fenced, name: "apply", script: "tofu apply -auto-approve", prints: "1 added"},
			{kind: unfenced, name: "output", script: "tofu output", prints: `release = "one"`},
			{kind: unfenced, name: "plan -lock=false", script: "tofu plan -lock=false", prints: "No changes"},
			{kind: fenced, name: "taint", script: "tofu taint terraform_data.web", prints: "marked as tainted"},
			{kind: fenced, name: "apply -lock=false (its write of the state)", script: "tofu apply -auto-approve -lock=false", prints: "1 added"},
			{
				kind: unfenced, name: "apply -lock=false (what providers and provisioners do)",
				script: "rm cloud; tofu apply -auto-approve -lock=false -var release=two || true; cat cloud", prints: "deployed two",
			},
			{kind: fenced, name: "destroy", script: "tofu destroy -auto-approve", prints: "1 destroyed"},
		},
	}}
}

func startStateGuard(s *site) http.Handler {
	states, err := tfstate.Open(filepath.Join(s.dir, "states.db"), nil)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { states.Close() })
	return states
}

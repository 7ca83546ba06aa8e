package clients_test

import (
	"cmp"
	"encoding/json"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.yaml.in/yaml/v3"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
)

// project is an authority and two runners, configured by the files in deploy/jobs.
type project struct {
	*site
	jobs    string // the folder deploy/jobs
	runners [2]*cluster.Sidecar
	fronts  map[string]*frontProxy // by the name of the provider
	board   string                 // address
}

// newProject returns a project without servers. The test adds those that it needs, and calls startStack.
func newProject(t *testing.T, programs ...string) *project {
	t.Helper()
	t.Parallel()
	requirePrograms(t, false, programs...)
	jobs, err := filepath.Abs("../../../deploy/jobs")
	require.NoError(t, err)
	return &project{site: newSite(t), jobs: jobs, fronts: map[string]*frontProxy{}}
}

// startStack starts the authority and the sidecars.
func (p *project) startStack() {
	t := p.t
	t.Helper()
	stack := fixture.NewIn(t, p.dir)
	stack.StartAuthority(cluster.Serving{More: p.readConfig("authority.yaml", nil)})
	p.setenv("FORGEYARD_CONFIG=" + stack.Authority.OperatorConfig)
	for i, name := range []string{"runner-1", "runner-2"} {
		p.runners[i] = stack.StartSidecar(cluster.SidecarConfig{
			Node:    name,
			Tenants: []string{"forgeyard"},
			Session: patient,
			More:    p.sidecarConfig(name),
		})
	}
}

// sidecarConfig fills in sidecar.yaml. A provider that the test does not need answers with 404.
func (p *project) sidecarConfig(node string) map[string]any {
	variables := map[string]string{"JOBS": p.jobs, "SIDECAR_CA": p.sidecarCA(node), "BOARD_ADDRESS": cmp.Or(p.board, randomLoopbackAddress())}
	for name, variable := range map[string]string{"images": "REGISTRY_URL", "files": "S3_URL", "git": "GIT_URL", "states": "STATES_URL"} {
		if p.fronts[name] == nil {
			p.serveProvider(name, http.NotFoundHandler())
		}
		variables[variable] = p.fronts[name].url
	}
	config := p.readConfig("sidecar.yaml", variables)
	for _, entry := range config["providers"].([]any) {
		if provider := entry.(map[string]any); provider["name"] == "files" {
			provider["ca_file"] = p.fronts["files"].caFile
		}
	}
	return config
}

func (p *project) sidecarCA(node string) string { return filepath.Join(p.dir, node+"-ca.pem") }

// readConfig reads a file of deploy/jobs as envsubst would write it.
func (p *project) readConfig(name string, variables map[string]string) map[string]any {
	p.t.Helper()
	text, err := os.ReadFile(filepath.Join(p.jobs, name))
	require.NoError(p.t, err)
	filled := os.Expand(string(text), func(variable string) string {
		require.Contains(p.t, variables, variable)
		return variables[variable]
	})
	config := map[string]any{}
	require.NoError(p.t, yaml.Unmarshal([]byte(filled), &config))
	return config
}

// forceRelease ends the lease of a scope, as a person would.
func (p *project) forceRelease(scope string) {
	p.t.Helper()
	var state struct{ Epoch string }
	require.NoError(p.t, json.Unmarshal([]byte(p.runShell("forgeyard concurrency explain -o json "+scope)), &state))
	p.runShell("forgeyard concurrency force-release --reason test --epoch " + state.Epoch + " " + scope)
}

// reopenScope types the command that `blocked` prints for the scope of a killed job.
func (p *project) reopenScope() {
	p.t.Helper()
	advice := p.runShell("forgeyard concurrency blocked")
	command := regexp.MustCompile(`forgeyard reopen .* --seen`).FindString(advice)
	require.NotEmpty(p.t, command, advice)
	p.runShell(strings.ReplaceAll(command, "OUTCOME", "failed") + ` "the job has ended"`)
}

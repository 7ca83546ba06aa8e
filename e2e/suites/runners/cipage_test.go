package runners_test

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

const (
	ciPage = "ci.md"
	prod   = "acme/environment:prod"
	// pageScope is the scope of the examples on that page.
	pageScope = "acme/environment:prod-shop"
)

// writeDeployScript writes a script that knows nothing of the sidecar. Its server is no provider of its own.
func (j *job) writeDeployScript() {
	address := strings.Replace(startEchoServer(j.t), ":", "/", 1)
	j.writeFile("repo/deploy.sh", "#!/bin/bash\nexec 3<>/dev/tcp/"+address+"\necho v41 >&3\nhead -n 1 <&3\n")
	j.writeFile("repo/cleanup.sh", "#!/bin/sh\necho cleaned up\n")
}

// newSiteForScripts gives the runner the provider that the page asks for.
func newSiteForScripts(t *testing.T) *site {
	t.Helper()
	exectest.NeedNamespaces(t)
	return newSiteWithProviders(t, cluster.Provider{Name: "all", URL: "connect://*"})
}

// requireDeployed waits for the job, and checks how many connections the sidecar has fenced under its lease.
func (s *site) requireDeployed(j *job, fenced string) {
	j.t.Helper()
	require.True(j.t, j.awaitExit())
	require.Contains(j.t, j.readLog(), "v41 is echoed")
	code, out := s.RunAsOperator("leases", "--ended", "-o", "json")
	require.Zero(j.t, code, out)
	require.Regexp(j.t, `"sent-writes":\s*"`+fenced+`"`, out)
}

// startPrintedWorkflow takes the actions of others from testdata.
func (j *job) startPrintedWorkflow(workflow string) *job {
	j.writeFile("repo/.github/workflows/deploy.yml", "on: push\n"+workflow)
	j.createRepository()
	require.NoError(j.t, os.CopyFS(j.path("forgeyard/deploy/github-action"), os.DirFS(root+"deploy/github-action")))
	args := []string{"--local-repository", "forgeyard/concurrency@main=" + j.path("forgeyard")}
	for name, folder := range map[string]string{
		"acme/deploy@v1":      "deploy",
		"acme/composite@v1":   "composite",
		"actions/cache@v4":    "cache",
		"actions/checkout@v4": "checkout",
		"actions/setup-go@v5": "setup-go",
	} {
		args = append(args, "--local-repository", name+"="+absolutePath(j.t, "e2e/suites/runners/testdata/actions/"+folder))
	}
	return j.runAct(args...)
}

func (j *job) startPrintedPipeline(pipeline string) *job {
	j.writePipeline(pipeline)
	j.createRepository()
	return j.runGitLab("deploy")
}

// With --lock-only, a recipe is not fenced. The user has chosen that, so nothing warns of it.
func TestCIPage_RecipesFenceAnUneditedScript(t *testing.T) {
	t.Parallel()
	oneStep := readRecipe(t, ciPage, "# GitHub Actions")
	lockOnly := strings.NewReplacer(
		"forgeyard run ", "forgeyard run --lock-only ",
		"name: deploy\n", "name: deploy\n      flags: --lock-only\n",
		"id: lease\n        with:\n", "id: lease\n        with:\n          flags: --lock-only\n",
	)
	beforeStep, _, _ := strings.Cut(oneStep, "      - run:")
	for name, c := range map[string]struct {
		recipe string
		start  func(*job, string) *job
	}{
		"github":     {oneStep, (*job).startPrintedWorkflow},
		"shell":      {beforeStep + readRecipe(t, ciPage, "shell:"), (*job).startPrintedWorkflow},
		"action":     {readRecipe(t, ciPage, "github-action@main"), (*job).startPrintedWorkflow},
		"gitlab":     {readRecipe(t, ciPage, "# GitLab CI"), (*job).startPrintedPipeline},
		"component":  {readRecipe(t, ciPage, componentJob.text), (*job).startPrintedPipeline},
		"hidden-job": {readOldCopy(t, hiddenJob.oldFile), (*job).startPrintedPipeline},
	} {
		for fenced, recipe := range map[string]string{"1": c.recipe, "0": lockOnly.Replace(c.recipe)} {
			t.Run(name+"/fenced="+fenced, func(t *testing.T) {
				t.Parallel()
				s := newSiteForScripts(t)
				j := s.newJob(t)
				j.writeDeployScript()
				s.requireDeployed(c.start(j, recipe), fenced)
				require.NotContains(t, j.readLog(), "had a lock but no fence")
				s.requireFree(t, pageScope)
			})
		}
	}
}

func TestCIPage_ActionCleansUpOnlyInAJobThatHasItsScope(t *testing.T) {
	t.Parallel()
	s := newSiteForScripts(t)
	runBuild := func(id string) string {
		j := s.newJob(t)
		j.writeDeployScript()
		j.startPrintedWorkflow(strings.Replace(readRecipe(t, ciPage, "github-action@main"), "github.run_id", id, 1)).awaitExit()
		return j.readLog()
	}
	require.Contains(t, runBuild("42"), "cleaned up")

	older := runBuild("41")

	require.Regexp(t, "ordinal 41.* 42", older)
	require.NotContains(t, older, "cleanup.sh")
}

// The real compilation has a test of its own. A mock issues the join token as the identity token.
func TestCIPage_HostedRunnerCompilesOnceAndFencesAnUneditedScript(t *testing.T) {
	t.Parallel()
	exectest.NeedNamespaces(t)
	s := newSite(t)
	token, err := os.ReadFile(s.Authority.JoinTokenFile)
	require.NoError(t, err)
	issuer := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		assert.NoError(t, json.NewEncoder(w).Encode(map[string]string{"value": strings.TrimSpace(string(token))}))
	}))
	t.Cleanup(issuer.Close)
	workflow := strings.Replace(readExample(t, "hosted-runner.yml"), "ubuntu-latest", "self-hosted", 1)
	addresses := strings.NewReplacer(
		"authority.example.com:7400", s.Authority.Nodes,
		"authority.example.com:7401", s.Authority.OperatorAPI,
		"ca.pem", s.Authority.CA,
	)
	cache := t.TempDir()
	compiles := func(commit string) bool {
		j := s.newJob(t)
		j.env[0] = strings.Replace(j.env[0], s.Bin+":", "", 1)
		j.env = append(j.env, "FORGEYARD_SOCKET="+j.path("none.sock"), "ACTIONS_ID_TOKEN_REQUEST_URL="+issuer.URL, "ACTIONS_ID_TOKEN_REQUEST_TOKEN=job")
		j.env = append(j.env, "SOURCE="+j.path("forgeyard"), "COMMIT="+commit, "CACHE="+cache, "PROGRAMS="+s.Bin)
		j.writeFile("repo/sidecar.yaml", addresses.Replace(readRecipe(t, ciPage, "# sidecar.yaml")))
		j.writeDeployScript()
		s.requireDeployed(j.startPrintedWorkflow(workflow), "1")
		return strings.Contains(j.readLog(), "go has compiled")
	}

	require.True(t, compiles("a1"))
	require.False(t, compiles("a1"))
	require.True(t, compiles("b2"))
}

package join_test

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/join"
	"github.com/forgeyard/concurrency/authority/internal/auth/join/jointest"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

const (
	github = "https://token.actions.githubusercontent.com"
	gitlab = "https://gitlab.com"
)

// Promise: A join rule admits the jobs of only one owner at GitHub or gitlab.com.
// Limit: Other issuers are not checked.
func TestARuleThatFixesNoOwnerAdmitsNobody(t *testing.T) {
	t.Parallel()
	key := jointest.NewKey(t, "one")
	keysFile := key.WriteSet()
	for _, c := range []struct {
		issuer, claim, pattern string
		admits                 bool
	}{
		{github, "repository_id", "4711", true},
		{github, "repository_owner", "acme", true},
		{github, "repository", "acme/shop", true},
		{github, "repository", "acme/*", true},
		{github, "workflow_ref", "acme/*/deploy.yml@refs/heads/main", true},
		{github, "sub", "repo:acme/*:ref:refs/heads/main", true},
		{github, "sub", "repo:acme@*", true},
		{github, "sub", "repository_owner_id:12:*", true},
		{github, "sub", "environment:production:repository_owner:acme", true},
		{gitlab, "project_id", "815", true},
		{gitlab, "namespace_path", "acme", true},
		{gitlab, "namespace_path", "acme/*", true},
		{gitlab, "sub", "project_path:acme/*:ref_type:branch:ref:main", true},
		{"https://gitlab.example.com", "ref", "main", true},
		{cluster, "sub", "system:serviceaccount:*:deployer", true},

		{github, "ref", "refs/heads/main", false},
		{github, "repository_id", "47*", false},
		{github, "repository_owner", "acme*", false},
		{github, "repository", "acme*", false},
		{github, "repository", "acme*/shop", false},
		{github, "repository", "*/shop", false},
		{github, "workflow_ref", "*/deploy.yml@refs/heads/main", false},
		{github, "job_workflow_ref", "acme/shop/.github/workflows/deploy.yml@refs/heads/main", false},
		{github, "sub", "repo:*:ref:refs/heads/main", false},
		{github, "sub", "repo:acme*", false},
		{github, "sub", "repository_owner:acme*", false},
		{github, "sub", "*:environment:production", false},
		{github, "sub", "environment:production", false},
		{github, "sub", "environment:*:repo:acme/shop", false},
		{github, "sub", "job_workflow_ref:acme/shop/*", false},
		{gitlab, "job_project_id", "815", false},
		{gitlab, "job_namespace_id", "8", false},
		{gitlab, "namespace_path", "acme*", false},
		{gitlab, "sub", "project_path:*:ref_type:branch:ref:main", false},
	} {
		name := c.claim + " " + c.pattern
		rule := podRule(keysFile)
		rule.Issuer, rule.Claims = c.issuer, map[string]string{c.claim: c.pattern}
		problems := join.FindRulesWithoutOwner([]join.Rule{rule})
		require.Equal(t, c.admits, len(problems) == 0, name)

		token := key.Sign(podClaims(map[string]any{"iss": c.issuer, c.claim: strings.ReplaceAll(c.pattern, "*", "x")}))
		for _, rule.Issuer = range []string{c.issuer, ""} { // with keys_file a rule needs no issuer
			rules, _ := newRules(t, rule)
			_, err := rules.Verify(t.Context(), token, "deploy-1")
			if c.admits {
				require.NoError(t, err, name)
			} else {
				require.ErrorContains(t, err, "join[0].claims: no claim fixes the owner", name)
			}
		}
	}
}

func TestARuleThatFixesNoOwnerKeepsItsNamesAndHidesNoOtherRule(t *testing.T) {
	t.Parallel()
	key := jointest.NewKey(t, "one")
	open, closed := podRule(key.WriteSet()), podRule(key.WriteSet())
	open.Issuer = github
	open.Claims = map[string]string{"repository": "acme*"}
	open.Nodes = []string{"deploy-*", "build-*"}
	closed.Issuer, closed.Claims = github, map[string]string{"repository": "acme/*"}
	rules, _ := newRules(t, open, closed)
	got, err := rules.Verify(t.Context(), key.Sign(podClaims(map[string]any{"iss": github, "repository": "acme/shop"})), "deploy-1")
	require.NoError(t, err)
	require.Equal(t, "join[1]", got.Rule)
	require.ErrorContains(t, rules.CheckNotReserved("build-1", []string{"acme"}), "join[0].nodes reserves")
}

func TestTheRulesOfTheManualAdmitNoFork(t *testing.T) {
	t.Parallel()
	example, err := os.ReadFile("../../../../docs/examples/operate/join-rules.yaml")
	require.NoError(t, err)
	var cfg struct {
		Join []join.Rule `config:"join"`
	}
	require.NoError(t, conffile.Parse(&cfg, example))
	key := jointest.NewKey(t, "one")
	for i := range cfg.Join {
		cfg.Join[i].KeysFile = key.WriteSet()
	}
	rules, _ := newRules(t, cfg.Join...)
	verify := func(node string, claims map[string]any) error {
		_, err := rules.Verify(t.Context(), key.Sign(podClaims(claims)), node)
		return err
	}

	onGitHub := map[string]any{"iss": github, "repository_id": "4711", "ref": "refs/heads/main", "event_name": "push"}
	require.NoError(t, verify("github-1", onGitHub))
	for _, event := range []string{"pull_request_target", "workflow_run", "issue_comment"} {
		onGitHub["event_name"] = event
		require.ErrorContains(t, verify("github-1", onGitHub), "its claim event_name")
	}

	onGitLab := map[string]any{
		"iss": gitlab, "project_id": "815", "job_id": "1", "ref": "main", "ref_type": "branch", "ref_protected": "true", "pipeline_source": "push",
	}
	require.NoError(t, verify("job-1", onGitLab))
	onGitLab["pipeline_source"] = "merge_request_event"
	require.ErrorContains(t, verify("job-1", onGitLab), "its claim pipeline_source")
}

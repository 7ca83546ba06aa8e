package rights_test

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
)

func TestARemovedTokenIsRefusedAfterSIGHUP(t *testing.T) {
	t.Parallel()
	s := startStack(t, cluster.Serving{})
	reads := grant{read, acme}.config()
	s.installTokens(s.tokenEntry("in-file", reads), s.tokenEntry("stays", reads))
	s.reloadSection("people", map[string]any{"tokens": []any{s.tokenEntry("in-config", reads)}})
	var knocks []performFunc // their connections stay open over the reloads
	for _, open := range []func(*stack) performFunc{overGRPC, overCommandLine} {
		knocks = append(knocks, open(s))
	}
	expect := func(want verdict, users ...string) {
		t.Helper()
		for _, user := range users {
			for _, through := range knocks {
				r, err := through(user, action{call: service + "GetStatus", command: "concurrency status"})
				require.NoError(t, err)
				require.Equal(t, want, r.verdict, "%s: %s", user, r.text)
			}
		}
	}
	expect(allowed, "in-file", "in-config", "stays")

	for problem, content := range map[string]any{
		`people.tokens[0].grants[0].roles: "concurrency.root"`: map[string]any{"people": map[string]any{"tokens": []any{s.tokenEntry("new", grant{"root", acme}.config())}}},
		"have the same token": map[string]any{"people": map[string]any{"tokens": []any{s.tokenEntry("in-config", reads)}}},
		"is empty":            "",
		"peeple":              "peeple: {}",
	} {
		s.reloadSection("roles_file", s.writeFile("roles.yaml", content))
		require.Contains(t, s.readMetrics(), `forgeyard_rights_refused{part="roles"} 1`)
		out, err := exec.Command(filepath.Join(s.Bin, "forgeyard-authority"), "check-config", "-c", filepath.Join(filepath.Dir(s.CA), "authority.yaml")).CombinedOutput()
		require.Error(t, err)
		require.Contains(t, string(out), problem)
	}
	require.Contains(t, s.Tail(), "the new roles are invalid: the present ones stay in force")
	expect(allowed, "in-file", "in-config")

	s.reloadSection("policy", map[string]any{"rules": []any{map[string]any{"match": "acme/*", "force_release_people": 3}}})
	s.reloadSection("quotas", map[string]any{"nodes": []any{map[string]any{"match": "*", "rate": 0}}})
	s.installTokens(s.tokenEntry("stays", reads))
	require.Contains(t, s.readMetrics(), `forgeyard_rights_refused{part="quotas"} 1`+"\n"+`forgeyard_rights_refused{part="roles"} 0`)
	expect(anonymous, "in-file")
	s.reloadSection("people", map[string]any{})
	expect(anonymous, "in-config")
	expect(allowed, "stays")
	require.NotContains(t, s.Tail(), "need a restart")
}

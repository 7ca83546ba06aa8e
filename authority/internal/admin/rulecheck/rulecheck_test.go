package rulecheck_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/admin/rulecheck"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

func check(c policy.Config) error {
	var p conffile.Problems
	rulecheck.FindInPolicy(&p, c, time.Minute)
	return p.Err()
}

func TestRulesWithoutEffectAreReported(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		`rules: [{match: "acme/*", capacity: 3}, {match: "acme/device:a", capacity: 1}]`:                 "",
		`rules: [{match: "acme/device:a", capacity: 3}, {match: "acme/*", max_hold: 1h}]`:                "",
		`rules: [{match: "acme/device:*a", capacity: 3}, {match: "acme/device:a*", capacity: 1}]`:        "",
		`rules: [{match: "acme/device:a*", capacity: 3}, {match: "acme/*", requirement: exclusive}]`:     `policy.rules[0].requirement: has no effect, because policy.rules[1] comes later, and its "acme/*" matches`,
		`rules: [{match: "acme/*", overbook: 0}, {match: "acme/*", overbook: 1}]`:                        "policy.rules[0].overbook: has no effect",
		`rules: [{match: "acme/environment/*", capacity: 3}]`:                                            `policy.rules[0].match: scope: pattern "acme/environment/*": matches nothing`,
		`rules: [{match: "*", max_ttl: 2m}]`:                                                             "2m0s: has no effect above timing.max_ttl 1m0s",
		`rules: [{match: "acme/custom:*", on_unclean_end: free, delegate: 9s}]`:                          "",
		`rules: [{match: "*", max_hold: 1h}, {match: "a/custom:*", on_unclean_end: free, delegate: 9s}]`: "rules[1].delegate: 9s: has no effect",
		`scopes: ["acme/env*:Prod"]`: "matches nothing",
		`operations: [{match: "*.publish", retention: 1h}, {match: "acme/release.*", retention: 2h}]`: "",
		`operations: [{match: "acme/deploy", retention: 1h}, {match: "*", retention: 2h}]`:            "policy.operations[0].retention: has no effect",
		`operations: [{match: "acme/Deploy", retention: 1h}]`:                                         "policy.operations[0].match: matches nothing",
		`operations: [{match: "Acme*", retention: 1h}]`:                                               "matches nothing",
	} {
		var c policy.Config
		require.NoError(t, conffile.Parse(&c, []byte(text)))
		require.NoError(t, c.Validate(), text)
		if want == "" {
			require.NoError(t, check(c), text)
		} else {
			require.ErrorContains(t, check(c), want, text)
		}
	}
}

// Each call of scope.Match allocates, so the allocations count the comparisons.
func TestManyRulesAreCheckedQuickly(t *testing.T) {
	count := func(n int) float64 {
		var c policy.Config
		for i := range n {
			c.Rules = append(c.Rules, policy.Rule{Match: fmt.Sprintf("acme/environment:team%d-*", i), Capacity: 2})
		}
		return testing.AllocsPerRun(1, func() { require.NoError(t, check(c)) })
	}
	require.Less(t, count(2000), 11*count(200))
}

package policy_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestCompareFindsWhatRulesSayAndNotHowTheyAreWritten(t *testing.T) {
	t.Parallel()
	hold := func(match string, d time.Duration) policy.Rule { return policy.Rule{Match: match, MaxHold: d} }
	eu, prod := hold("acme/environment:eu-*", time.Hour), hold("acme/environment:*-prod", time.Minute)
	for name, c := range map[string]struct {
		pattern      string
		ours, theirs []policy.Rule
		want         []string
	}{
		"a missing rule":      {"acme/*", []policy.Rule{eu}, nil, []string{"acme/environment:eu-x max_hold 1h0m0s 0s"}},
		"one scope":           {"acme/environment:eu-1", nil, []policy.Rule{eu}, []string{"acme/environment:eu-1 max_hold 0s 1h0m0s"}},
		"all tenants":         {"*", []policy.Rule{eu}, nil, []string{"acme/environment:eu-x max_hold 1h0m0s 0s"}},
		"another order":       {"acme/*", []policy.Rule{eu, prod}, []policy.Rule{prod, eu}, []string{"acme/environment:eu-x-prod max_hold 1m0s 1h0m0s"}},
		"outside the pattern": {"acme/environment:us-*", []policy.Rule{eu}, nil, nil},
		"other words":         {"acme/*", []policy.Rule{eu}, []policy.Rule{hold("*/environment:eu-*", time.Hour)}, nil},
		"a scope that is out": {"acme/*", []policy.Rule{hold("acme/device:out", time.Hour)}, nil, nil},
	} {
		var got []string
		for _, d := range policy.Compare(c.ours, c.theirs, c.pattern, func(s scope.Scope) bool { return s.Name() != "out" }) {
			got = append(got, fmt.Sprint(d.Scope, " ", d.Key, " ", d.Ours, " ", d.Theirs))
		}
		require.Equal(t, c.want, got, name)
	}
}

package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

func TestEveryModeCanBeAskedForAndSetByARule(t *testing.T) {
	t.Parallel()
	for _, m := range lease.Modes() {
		require.Equal(t, m, resolve(t, policy.DefaultConfig(), policy.Request{Mode: m}, "acme/workflow-group:ci").Mode)
		byRule := policy.Config{Rules: []policy.Rule{{Match: "acme/workflow-group:*", Mode: m}}}
		require.Equal(t, m, resolve(t, byRule, policy.Request{}, "acme/workflow-group:ci").Mode)
	}
}

func TestFC32_LatestMakesAWaitingDeploymentReplaceableAndNoRollback(t *testing.T) {
	t.Parallel()
	c := policy.Config{Rules: []policy.Rule{{Match: "acme/environment:prod", Mode: lease.ModeLatest}}}
	deploy := resolve(t, c, policy.Request{Operation: "deploy"}, "acme/environment:prod")
	require.True(t, deploy.Replaceable)
	require.False(t, deploy.Supersedable, "it finishes once it runs")
	require.False(t, resolve(t, c, policy.Request{Operation: "Rollback"}, "acme/environment:prod").Replaceable)
	require.False(t, resolve(t, c, policy.Request{Mode: lease.ModeQueue}, "acme/environment:prod").Replaceable)
	require.False(t, resolve(t, c, policy.Request{}, "acme/environment:prod", "acme/migration:db").Replaceable, "the set only queues")
}

func TestFC34_PassForNeedsMaxHoldAndCanBeTakenBack(t *testing.T) {
	t.Parallel()
	c := policy.Config{Rules: []policy.Rule{
		{Match: "acme/device:*", PassFor: new(time.Minute), MaxHold: time.Hour},
		{Match: "acme/device:rare", PassFor: new(time.Duration(0))},
	}}
	for name, want := range map[string]time.Duration{"acme/device:board": time.Minute, "acme/device:rare": 0, "acme/environment:prod": 0} {
		require.Equal(t, want, resolve(t, c, policy.Request{}, name).Scopes[0].PassFor, name)
	}
	c.Rules[0].MaxHold, c.Rules[1].PassFor = 0, new(-time.Second)
	require.ErrorContains(t, c.Validate(), "policy.rules[0].pass_for: 1m0s: needs max_hold beside it")
	require.ErrorContains(t, c.Validate(), "policy.rules[1].pass_for: -1s: must not be negative")
}

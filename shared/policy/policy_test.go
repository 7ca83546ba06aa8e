package policy_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestLaterRulesWinAndNameThemselves(t *testing.T) {
	t.Parallel()
	c := policy.Config{
		Version: 7,
		Rules: []policy.Rule{
			{Match: "acme/environment:*", OnUncleanEnd: lease.FreeAfter, MaxHold: time.Hour},
			{Match: "acme/environment:prod", MaxHold: time.Minute},
		},
	}
	for _, tc := range []struct {
		scope, source string
		unclean       lease.OnUncleanEnd
		hold          time.Duration
	}{
		{"acme/environment:prod", "policy.rules[1]", lease.FreeAfter, time.Minute},
		{"acme/environment:test", "policy.rules[0]", lease.FreeAfter, time.Hour},
		{"umbrella/environment:prod", "default of environment", lease.ReconcileAfter, 0},
		{"acme/device:board-1", "default of device", lease.CleanAfter, 0},
		{"acme/workflow-group:ci", "default of workflow-group", lease.FreeAfter, 0},
	} {
		s, err := scope.Parse(tc.scope)
		require.NoError(t, err)
		found := c.Find(s)
		p := found.Policy
		require.Equal(t, tc.source, found.Source)
		require.Equal(t, tc.unclean, p.OnUncleanEnd, tc.scope)
		require.Equal(t, tc.hold, p.MaxHold, tc.scope)
		require.Equal(t, uint64(7), p.Version)
	}
}

func TestEveryValueNamesItsOrigin(t *testing.T) {
	t.Parallel()
	c := policy.Config{Rules: []policy.Rule{
		{Match: "acme/*", Confirm: policy.PerEffect, OnUncleanEnd: lease.ReconcileAfter, Reservations: policy.Hard},
		{Match: "acme/custom:*", OnUncleanEnd: lease.FreeAfter, MaxParallel: 2},
	}}
	f := c.Find(named(t, "acme/custom:x"))
	for key, from := range map[string]string{
		"on_unclean_end": "policy.rules[0]", "confirm": "policy.rules[0]", "reservations": "policy.rules[0]",
		"requirement": "policy.rules[1]", "max_hold": "default of custom",
	} {
		require.Equal(t, from, f.Of(key, scope.Custom), key)
	}
	require.Equal(t, "policy.rules[1]", f.Source)
}

func TestValidateNamesPathAndValue(t *testing.T) {
	t.Parallel()
	err := policy.Config{Rules: []policy.Rule{
		{Match: "a*"},
		{MinTTL: time.Second, OnUncleanEnd: "maybe", Requirement: lease.Capacity, MaxHold: -1},
	}}.Validate()
	for _, want := range []string{
		"policy.rules[1].match", "rules[1].min_ttl: 1s: must be at least 2s", `rules[1].on_unclean_end: "maybe"`,
		`rules[1].requirement: "capacity"`, "rules[1].max_hold",
	} {
		require.ErrorContains(t, err, want)
	}
	require.NotContains(t, err.Error(), "rules[0]")
}

func TestConfirmingEachEffectNeedsReconciliation(t *testing.T) {
	t.Parallel()
	each := policy.Rule{Match: "acme/*", Confirm: policy.PerEffect, OnUncleanEnd: lease.ReconcileAfter}
	c := policy.Config{Rules: []policy.Rule{each, {Match: "acme/custom:*", OnUncleanEnd: lease.FreeAfter}}}
	require.NoError(t, c.Validate())
	s, err := scope.Parse("acme/custom:x")
	require.NoError(t, err)
	p := c.Find(s).Policy
	require.True(t, p.ConfirmEach)
	require.Equal(t, lease.ReconcileAfter, p.OnUncleanEnd, "confirmed effects are worth nothing when nobody waits for them")
	each.OnUncleanEnd = ""
	require.ErrorContains(t, policy.Config{Rules: []policy.Rule{each}}.Validate(),
		`policy.rules[0].confirm: "per-effect": needs on_unclean_end: reconcile beside it, not ""`)
	each.Confirm = "sometimes"
	require.ErrorContains(t, policy.Config{Rules: []policy.Rule{each}}.Validate(), `"sometimes": must be per-effect`)
}

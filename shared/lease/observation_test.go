package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// reopenWith resolves the one effect of a blocked scope, and returns what is stored of it.
func (b *testbed) reopenWith(outcome effect.State) lease.Evidence {
	b.t.Helper()
	b.claimToReconcile("dev01")
	ch, a := lease.Resolve(b.facts, b.policy, b.c, lease.ResolveRequest{
		Actor:       "dev01",
		Resolutions: []lease.Resolution{{Effect: "E1", Outcome: outcome, Seen: "the log"}},
		Reopen:      true,
		Seen:        "healthy",
	})
	require.Equal(b.t, lease.Done, b.applyChange(ch, a).Code, a.Detail)
	require.Equal(b.t, lease.Open, b.c.Scope.State)
	return ch.Evidence[0]
}

func TestI7_Resolve_AnUnknownOutcomeReopensTheScopeAndSettlesNoKey(t *testing.T) {
	t.Parallel()
	b, _ := setupBlockedScope(t)
	b.c.Evidence[0].Effect.Key = "release-42"
	stored := b.reopenWith(effect.Unknown)
	require.Nil(t, stored.Observation)
	require.Equal(t, "unknown: the log", stored.Effect.Reason)
}

func TestFC38_Resolve_RecordsTheOrdinalOfACommandThatHasSucceeded(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		provider     string
		outcome      effect.State
		before, want uint64
	}{
		"succeeded":      {effect.CommandProvider, effect.Succeeded, 40, 42},
		"a higher one":   {effect.CommandProvider, effect.Succeeded, 43, 43},
		"failed":         {effect.CommandProvider, effect.Failed, 40, 40},
		"unknown":        {effect.CommandProvider, effect.Unknown, 40, 40},
		"only some call": {"helm", effect.Succeeded, 40, 40},
	} {
		b, _ := setupBlockedScope(t)
		b.c.Scope.Ordinal = tc.before
		b.c.Unsettled[0].Ordinal = 42
		b.c.Evidence[0].Effect.Provider = tc.provider
		require.Equal(t, tc.outcome, b.reopenWith(tc.outcome).Observation.Outcome, name)
		require.Equal(t, tc.want, b.c.Scope.Ordinal, name)
	}
}

func TestFC38_Resolve_BringsBackNoOrdinalThatWasLowered(t *testing.T) {
	t.Parallel()
	b, _ := setupBlockedScope(t)
	b.c.Scope.Ordinal = 4200
	b.c.Unsettled[0].Ordinal = 4200
	b.c.Evidence[0].Effect.Provider = effect.CommandProvider
	b.applyChange(lease.LowerOrdinal(b.facts, b.c, lease.LowerOrdinalRequest{From: 4200, To: 42, Actor: "dev01", Reason: "a typo"}))
	b.reopenWith(effect.Succeeded)
	require.EqualValues(t, 42, b.c.Scope.Ordinal)
}

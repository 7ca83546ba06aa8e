package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestOrdinalState_MergesInAnyOrder(t *testing.T) {
	t.Parallel()
	type state = lease.OrdinalState
	first, second := lease.Lowering{Epoch: 7, Count: 1, Held: "6"}, lease.Lowering{Epoch: 7, Count: 2}
	mistake, lowered := state{Ordinal: 100, Epoch: 5}, state{Ordinal: 41, Epoch: 7, Lowering: first}
	for name, tc := range map[string]struct{ a, b, want state }{
		"the higher one":              {state{Ordinal: 41, Epoch: 4}, mistake, mistake},
		"a lowering":                  {mistake, lowered, lowered},
		"a lowering to none":          {mistake, state{Epoch: 7, Lowering: first}, state{Epoch: 7, Lowering: first}},
		"two without a grant between": {lowered, state{Ordinal: 20, Epoch: 7, Lowering: second}, state{Ordinal: 20, Epoch: 7, Lowering: second}},
		"a success after it":          {lowered, state{Ordinal: 42, Epoch: 8, Lowering: first}, state{Ordinal: 42, Epoch: 8, Lowering: first}},
		"one that has missed it":      {lowered, state{Ordinal: 120, Epoch: 9}, state{Ordinal: 120, Epoch: 9, Lowering: first}},
		"one of its holder":           {lowered, state{Ordinal: 60, Epoch: 6}, state{Ordinal: 60, Epoch: 7, Lowering: first}},
	} {
		require.Equal(t, tc.want, tc.a.Merge(tc.b), name)
		require.Equal(t, tc.want, tc.b.Merge(tc.a), name)
	}
}

func TestLowerOrdinal_TakesBackTheResultsOfEndedLeases(t *testing.T) {
	t.Parallel()
	const (
		ended         epoch.Epoch = 6
		held          epoch.Epoch = 5
		ofAnotherSite epoch.Epoch = 2<<epoch.CounterBits + 9
		later         epoch.Epoch = 3<<epoch.CounterBits + 1
	)
	b := setup(t)
	b.registerNodes("a")
	b.c.Scope.Epoch, b.c.Scope.Ordinal = ended, 100
	b.c.Leases = []lease.Lease{{ID: "L1", Epoch: held, State: lease.Live, Ordinal: 60}}
	require.Equal(t, lease.Done, b.applyChange(lease.LowerOrdinal(b.facts, b.c, lease.LowerOrdinalRequest{From: 100, To: 41})).Code)

	for e, want := range map[epoch.Epoch]lease.Code{ended: lease.AlreadyEnded, ofAnotherSite: lease.AlreadyEnded, held: lease.Done, later: lease.Done} {
		_, a := b.facts.RecordResult(lease.Policy{}, b.c, lease.ResultRequest{Session: "a", Nonce: "a", Lease: "L", Epoch: e, Ordinal: 60})
		require.Equal(t, want, a.Code, "epoch %d", e)
	}
}

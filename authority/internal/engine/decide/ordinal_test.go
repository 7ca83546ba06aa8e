package decide

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// resolveKilledCommand resolves the command of lease L1 on a blocked scope with the ordinal 40.
func resolveKilledCommand(t *testing.T, outcome effect.State, unsettled []lease.Lease, lowering lease.Lowering) (lease.Change, lease.Answer) {
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	f := lease.Facts{Now: time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC)}
	p := lease.Policy{Requirement: lease.Exclusive, OnUncleanEnd: lease.ReconcileAfter}
	reconciler := lease.Lease{
		ID:         "L2",
		Scope:      prod,
		Epoch:      8,
		Purpose:    lease.Reconcile,
		State:      lease.Live,
		Holder:     lease.Holder{Kind: lease.HolderPerson, ID: "dev01"},
		AcquiredAt: f.Now,
		MaxUntil:   f.Now.Add(time.Hour),
	}
	c := lease.Case{
		Scope:     lease.Record{Scope: prod, State: lease.Blocked, Epoch: 8, Ordinal: 40, Lowering: lowering},
		Leases:    []lease.Lease{reconciler},
		Unsettled: unsettled,
		Evidence:  []lease.Evidence{{Effect: effect.Effect{ID: "E1", Lease: "L1", Epoch: 7, Provider: effect.CommandProvider, State: effect.Unknown}}},
	}
	request := lease.ResolveRequest{Actor: "dev01", Resolutions: []lease.Resolution{{Effect: "E1", Outcome: outcome, Seen: "the log"}}}
	ch, a := Resolve(prod, request).rule(f, p, c)
	require.Equal(t, lease.Done, a.Code, a.Detail)
	return ch, a
}

func TestFC38_Resolve_ReportsAnOrdinalThatItCannotRecord(t *testing.T) {
	t.Parallel()
	ended := func(ordinal uint64) []lease.Lease {
		return []lease.Lease{{ID: "L1", Epoch: 7, State: lease.Ended, Unsettled: true, Ordinal: ordinal}}
	}
	never, lowered := lease.Lowering{}, lease.Lowering{Epoch: 7, Count: 1}
	for name, tc := range map[string]struct {
		outcome   effect.State
		unsettled []lease.Lease
		lowering  lease.Lowering
		want      string
	}{
		"recorded":           {effect.Succeeded, ended(42), never, ""},
		"no ordinal":         {effect.Succeeded, ended(0), lowered, ""},
		"lost and failed":    {effect.Failed, nil, never, ""},
		"lost and succeeded": {effect.Succeeded, nil, never, "no longer has its lease"},
		"lowered":            {effect.Succeeded, ended(42), lowered, "ordinal 42 of command E1 is not recorded, because an operator has lowered"},
	} {
		ch, a := resolveKilledCommand(t, tc.outcome, tc.unsettled, tc.lowering)
		last := ch.Audit[len(ch.Audit)-1]
		require.Equal(t, tc.want != "", last.Action == "ordinal-not-recorded", name)
		require.Equal(t, tc.want != "", a.Reason == "ordinal-not-recorded", name)
		require.Contains(t, a.Detail, tc.want, name)
		require.Contains(t, last.Reason, tc.want, name)
	}
}

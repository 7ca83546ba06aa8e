package coordinator

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestDropFinishedWrites_KeepsWhatAnOperatorNeeds(t *testing.T) {
	t.Parallel()
	unsettled := []lease.Lease{
		{ID: "released", Accounted: true},
		{ID: "of a vanished node"},
		{ID: "with confirm: per-effect", Accounted: true, Confirm: true},
	}
	for _, c := range []struct {
		lease  string
		state  effect.State
		isKept bool
	}{
		{"released", effect.Unknown, true},
		{"released", effect.Reconciled, true},
		{"released", effect.Succeeded, false},
		{"released", effect.Failed, false},
		{"of a vanished node", effect.Succeeded, true},
		{"with confirm: per-effect", effect.Succeeded, true},
		{"of an earlier job", effect.Succeeded, false},
		{"of an earlier job", effect.Reconciled, true},
	} {
		evidence := []lease.Evidence{{Effect: effect.Effect{Lease: c.lease, State: c.state}}}
		kept := dropFinishedWrites(evidence, unsettled)
		require.Equal(t, c.isKept, len(kept) == 1, "a write that is %s, under the lease %s", c.state, c.lease)
	}
}

func TestDropFinishedWrites_KeepsThoseWithAKey(t *testing.T) {
	t.Parallel()
	published := lease.Evidence{Effect: effect.Effect{Lease: "of an earlier job", State: effect.Succeeded, Key: "v1.2"}}
	require.Equal(t, []lease.Evidence{published}, dropFinishedWrites([]lease.Evidence{published}, nil))
}

package coordinator

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestSplitFinished_DropsNothingAndKeepsTheReleasedList(t *testing.T) {
	t.Parallel()
	unsettled := []lease.Lease{
		{ID: "released", Accounted: true},
		{ID: "of a vanished node"},
		{ID: "with confirm: per-effect", Accounted: true, Confirm: true},
	}
	for _, c := range []struct {
		effect               effect.Effect
		isListed, isFinished bool
	}{
		{effect: effect.Effect{Lease: "released", State: effect.Unknown}, isListed: true},
		{effect: effect.Effect{Lease: "released", State: effect.Reconciled}, isListed: true},
		{effect: effect.Effect{Lease: "released", State: effect.Succeeded}, isFinished: true},
		{effect: effect.Effect{Lease: "released", State: effect.Failed}, isFinished: true},
		{effect: effect.Effect{Lease: "of a vanished node", State: effect.Succeeded}, isListed: true, isFinished: true},
		{effect: effect.Effect{Lease: "with confirm: per-effect", State: effect.Succeeded}, isListed: true, isFinished: true},
		{effect: effect.Effect{Lease: "of an earlier job", State: effect.Succeeded}, isFinished: true},
		{effect: effect.Effect{Lease: "of an earlier job", State: effect.Succeeded, Key: "v1.2"}, isListed: true, isFinished: true},
		{effect: effect.Effect{Lease: "of an earlier job", State: effect.Reconciled}, isListed: true},
	} {
		listed, finished := splitFinished([]lease.Evidence{{Effect: c.effect}}, unsettled)
		require.Equal(t, c.isListed, len(listed) == 1, "a write that is %s, under the lease %s", c.effect.State, c.effect.Lease)
		require.Equal(t, c.isFinished, len(finished) == 1, "a write that is %s, under the lease %s", c.effect.State, c.effect.Lease)
	}
}

package wire_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

func TestToLease_SendsTheMarksThatEndedByStandsFor(t *testing.T) {
	t.Parallel()
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	delegation := lease.Holder{Kind: lease.HolderDelegation, ID: "8"}
	for name, c := range map[string]struct {
		stored  lease.Lease
		endedBy string
		marks   map[string]string
	}{
		"a delegation":           {lease.Lease{Holder: delegation, State: lease.Live}, "", nil},
		"given back":             {lease.Lease{State: lease.Live, EndedBy: "node a"}, "", map[string]string{"given-back": "node a"}},
		"recalled":               {lease.Lease{Holder: delegation, State: lease.Live, EndedBy: "authority"}, "", map[string]string{"recalled": "authority"}},
		"a reclaimed delegation": {lease.Lease{Holder: delegation, State: lease.Live, EndedBy: "a failover"}, "", map[string]string{"reclaimed": ""}},
		"reclaimable": {
			lease.Lease{State: lease.Draining, EndReason: lease.HistoryWasCut, EndedBy: "failover"},
			"failover", map[string]string{"reclaimable": ""},
		},
		"no longer reclaimable": {
			lease.Lease{State: lease.Draining, EndReason: lease.HistoryWasCut, EndedBy: "authority", Marks: lease.Marks{"reclaimable": ""}},
			"authority", nil,
		},
	} {
		c.stored.Scope = s
		m := wire.ToLease(c.stored, time.Time{})
		require.Equal(t, c.endedBy, m.GetEndedBy(), name)
		require.Equal(t, c.marks, m.GetMarks(), name)

		got, err := wire.FromLease(m)
		require.NoError(t, err)
		require.Equal(t, c.stored.IsRecalled(), got.IsRecalled(), name)
		require.Equal(t, c.stored.IsReclaimable(), got.IsReclaimable(), name)
	}
}

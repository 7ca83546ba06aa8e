package operator

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestKnowsLaterSuccess_OnlyIfAnOrdinalWasRecordedAfterTheLease(t *testing.T) {
	t.Parallel()
	recorded := lease.Record{Ordinal: 42, OrdinalEpoch: 7}
	for name, tc := range map[string]struct {
		rec  lease.Record
		last *lease.Lease
		want bool
	}{
		"no ordinal":              {lease.Record{}, nil, false},
		"no lease":                {recorded, nil, true},
		"success at another site": {recorded, &lease.Lease{Epoch: 6}, true},
		"the same lease":          {recorded, &lease.Lease{Epoch: 7}, false},
		"a later rollback":        {recorded, &lease.Lease{Epoch: 8}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Equal(t, tc.want, knowsLaterSuccess(tc.rec, tc.last))
		})
	}
}

package operator

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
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

func TestSelectLastWork_NamesTheJobAfterAKnownSuccess(t *testing.T) {
	t.Parallel()
	job := func(e epoch.Epoch, ordinal uint64, result string) *lease.Lease {
		return &lease.Lease{Epoch: e, Ordinal: ordinal, State: lease.Ended, Purpose: lease.Work, Marks: lease.Marks{"result": result}}
	}
	earlier, success, late, failed := job(1, 0, "failed"), job(2, 41, "succeeded"), job(3, 42, ""), job(4, 43, "failed")
	for name, tc := range map[string]struct {
		rec  lease.Record
		jobs []lease.Lease
		want LastWork
	}{
		"no success":               {lease.Record{}, []lease.Lease{*failed}, LastWork{}},
		"a job before the success": {lease.Record{Ordinal: 41, OrdinalEpoch: 2}, []lease.Lease{*success, *earlier}, LastWork{LastSuccess: success}},
		"a job after the success":  {lease.Record{Ordinal: 41, OrdinalEpoch: 2}, []lease.Lease{*failed, *success}, LastWork{success, failed}},
		"a late success":           {lease.Record{Ordinal: 42, OrdinalEpoch: 3}, []lease.Lease{*late, *success}, LastWork{LastSuccess: late}},
		"a job after a late one":   {lease.Record{Ordinal: 42, OrdinalEpoch: 3}, []lease.Lease{*failed, *late, *success}, LastWork{late, failed}},
		"a lost success":           {lease.Record{Ordinal: 42, OrdinalEpoch: 3}, []lease.Lease{*failed, *success}, LastWork{}},
		"a guessed epoch":          {lease.Record{Ordinal: 42, OrdinalEpoch: 4}, []lease.Lease{*failed, *success}, LastWork{}},
	} {
		t.Run(name, func(t *testing.T) { require.Equal(t, tc.want, selectLastWork(tc.rec, tc.jobs)) })
	}
}

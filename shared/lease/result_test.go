package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestFC38_AResultRecordsWhatItsReleaseWouldHave(t *testing.T) {
	t.Parallel()
	unsettled := []lease.Lease{{ID: "L1", Node: "a", Epoch: 7, State: lease.Ended, Unsettled: true}}
	for name, tc := range map[string]struct {
		before    lease.Record
		unsettled []lease.Lease
		ordinal   uint64
		failed    string
		after     lease.Record
		code      lease.Code
	}{
		"a higher ordinal":            {lease.Record{Epoch: 9, State: lease.Open, Ordinal: 41}, nil, 42, "", lease.Record{State: lease.Open, Ordinal: 42}, lease.Done},
		"a lower ordinal":             {lease.Record{Epoch: 9, State: lease.Open, Ordinal: 43}, nil, 42, "", lease.Record{State: lease.Open, Ordinal: 43}, lease.AlreadyEnded},
		"an unsettled lease":          {lease.Record{Epoch: 9, State: lease.Blocked}, unsettled, 42, "exit code 1", lease.Record{State: lease.Quarantined, Ordinal: 42}, lease.Done},
		"nobody has held it since":    {lease.Record{Epoch: 7, State: lease.Open}, nil, 0, "exit code 1", lease.Record{State: lease.Quarantined}, lease.Done},
		"a settled lease, held again": {lease.Record{Epoch: 8, State: lease.Open}, nil, 0, "exit code 1", lease.Record{State: lease.Open}, lease.AlreadyEnded},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := lease.Case{Scope: tc.before, Unsettled: tc.unsettled, Sessions: map[string]lease.Session{"S": {ID: "S", Node: "a", Nonce: "n"}}}
			r := lease.ResultRequest{Session: "S", Nonce: "other", Lease: "L1", Epoch: 7, Ordinal: tc.ordinal, ResetFailed: tc.failed}
			_, a := lease.Facts{}.RecordResult(lease.Policy{}, c, r)
			require.Equal(t, lease.WrongNonce, a.Reason)

			r.Nonce = "n"
			ch, a := lease.Facts{}.RecordResult(lease.Policy{}, c, r)
			require.Equal(t, tc.code, a.Code)
			c, err := lease.Validate(c, ch)
			require.NoError(t, err)
			require.Equal(t, tc.after, lease.Record{State: c.Scope.State, Ordinal: c.Scope.Ordinal})

			ch, a = lease.Facts{}.RecordResult(lease.Policy{}, c, r)
			require.Equal(t, lease.AlreadyEnded, a.Code, "a retry")
			require.Zero(t, ch)
		})
	}
}

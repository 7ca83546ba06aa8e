package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestLease_ShowsMissingOrUnreadableMarksAsUnknown(t *testing.T) {
	t.Parallel()
	for _, marks := range []lease.Marks{nil, {"result": "of a later release", "exit-code": "3", "sent-writes": "-1"}} {
		l := lease.Lease{Marks: marks}
		require.Equal(t, "unknown", l.JobResult().String())
		require.Equal(t, "unknown", l.SentWrites().String())
		require.Zero(t, l.RejectedWrites())
	}
}

func TestLease_ReadsItsHistory(t *testing.T) {
	t.Parallel()
	l := lease.Lease{Marks: lease.Marks{"result": "failed", "exit-code": "3", "sent-writes": "0", "rejected-writes": "7"}}
	require.Equal(t, "failed (exit 3)", l.JobResult().String())
	require.Equal(t, "0", l.SentWrites().String())
	require.EqualValues(t, 7, l.RejectedWrites())
}

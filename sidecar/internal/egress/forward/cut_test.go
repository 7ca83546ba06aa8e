package forward_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
)

// The gate refuses nothing here, because the hold resumes. Only the connection's guard knows of the cut.
func TestJobSuccess_SettlesNothingThatAnOutageHasCut(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.CleanAfter)
	job, _ := o.openSession()
	o.holdBack(job, "commit")
	o.suspend()
	require.Equal(t, effect.Unknown, o.only().State)

	o.resume()
	o.journal.SettleByJob(o.hold.Term.Lease, o.hold.Term.Key.Secret())
	require.Equal(t, effect.Unknown, o.only().State)
}

func TestJobSuccess_SettlesNoIdleConnectionThatAnOutageHasCut(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, lease.CleanAfter)
	o.openSession()
	o.suspend()
	require.Equal(t, effect.Unknown, o.only().State)

	o.resume()
	o.journal.SettleByJob(o.hold.Term.Lease, o.hold.Term.Key.Secret())
	require.Equal(t, effect.Unknown, o.only().State)
}

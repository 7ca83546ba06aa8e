package forward_test

import (
	"io"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
)

// The gate refuses nothing here, because the hold resumes. Only the connection's guard knows of the cut.
func TestJobSuccess_SettlesNothingThatAnOutageHasCut(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, "")
	job, _ := o.openSession()
	o.holdBack(job, "commit")
	o.suspend()
	require.Equal(t, effect.Unknown, o.only().State)

	o.resume()
	o.journal.SettleByJob(o.hold.Term.Lease, o.hold.Term.Key.Secret())
	require.Equal(t, effect.Unknown, o.only().State)
}

// The hold has resumed before the connection notices its cut. So no refusal of the gate tells of it.
func TestJobSuccess_SettlesNoIdleConnectionThatAnOutageHasCut(t *testing.T) {
	t.Parallel()
	o := setupOutage(t, "")
	job, provider := o.openSession()
	require.NoError(t, job.CloseWrite())
	_, err := io.ReadAll(provider) // the end shows that no write is under way, whose cut would count as a drop
	require.NoError(t, err)
	o.gate.Suspend(o.hold.Term.Key)
	require.Equal(t, effect.Unknown, o.only().State)

	o.journal.SettleByJob(o.hold.Term.Lease, o.hold.Term.Key.Secret())
	require.Equal(t, effect.Unknown, o.only().State)
}

package inmemory_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// drainAndLift returns the detail of the response to the lift.
func (l lab) drainAndLift(name string) string {
	drain := inmemory.ReservationRequest{CommandID: l.at.NewID(), Kind: reservation.Drain, On: "acme/device:" + name, Cause: reservation.Maintenance, Why: "bench"}
	made, _, err := l.at.Operators.CreateReservation(l.t.Context(), admin(), drain)
	require.NoError(l.t, err)
	lifted, _, err := l.at.Operators.ReleaseReservation(l.t.Context(), admin(), l.at.NewID(), made.Reservation.ID, "back")
	require.NoError(l.t, err)
	require.Equal(l.t, lease.Done, lifted.Code, lifted.Detail)
	return lifted.Detail
}

func TestUndrain_ResetsADeviceThatNoJobHasHad(t *testing.T) {
	t.Parallel()
	l := newLabWithRack1(t)
	require.Equal(t, "its reset hook runs before the next job gets it", l.drainAndLift("rack-1"))
	require.NotEqual(t, lease.Acquired, l.askFor("rack-1", toWork).Code)
	require.Equal(t, []string{"rack-1"}, l.listToClean())
	l.reportReset(l.holdDevice("rack-1", toClean), "")
	require.Equal(t, lease.Acquired, l.askFor("rack-1", toWork).Code)
}

func TestUndrain_ResetsAHeldDeviceOnlyAfterItsJob(t *testing.T) {
	t.Parallel()
	l := newLabWithRack1(t)
	held := l.holdDevice("rack-1", toWork)
	l.drainAndLift("rack-1")
	require.Empty(t, l.listToClean())
	l.reportReset(held, "")
	require.Equal(t, []string{"rack-1"}, l.listToClean(), "that reset may have begun during the drain")
}

func TestUndrain_RunsNoHookForAMisspeltName(t *testing.T) {
	t.Parallel()
	l := newLabWithRack1(t)
	require.Empty(t, l.drainAndLift("rakc-1"))
	require.Empty(t, l.listToClean())
}

func TestBlocked_TellsAFailedResetFromOtherQuarantines(t *testing.T) {
	t.Parallel()
	l := newLabWithRack1(t)
	l.reportReset(l.holdDevice("rack-1", toWork), "no power")
	readClosure := func() operator.Closure {
		blocked, err := l.at.Operators.Blocked(t.Context(), admin(), "acme/device:*", page.Request{})
		require.NoError(t, err)
		return blocked.Rows[0]
	}
	require.True(t, readClosure().HasOnlyFailedResets())
	contradicted := readClosure().Record
	contradicted.Forgotten = true
	require.False(t, lease.Policy{ResetHook: lease.PlainHook}.IsQuarantinedByReset(contradicted))
	l.declareHooks()
	require.False(t, readClosure().HasOnlyFailedResets(), "no reset would follow the reopening")
}

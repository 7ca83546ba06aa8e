package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// remoteLab has the board b1, a host with a hook that does not heal, and a runner without a hook. A node is dead
// while time passes without its session.
type remoteLab struct {
	*world
	host   session
	runner session
}

// startRemoteLab limits the board to the nodes, if there are any.
func startRemoteLab(t *testing.T, nodes ...string) *remoteLab {
	l := &remoteLab{world: newWorld(t)}
	cfg := labOf("b1")
	cfg.Policy.Rules = nil
	cfg.Devices[0].Nodes = nodes
	l.runner = l.register(l.start(cfg), "runner")
	l.host = l.register(l.runner.at, "host")
	l.host.declareHooks(anyDevices...)
	l.passSeconds(20, l.runner, l.host)
	return l
}

func (l *remoteLab) requireState(want operator.ScopeStatus) {
	l.t.Helper()
	require.Equal(l.t, want, l.runner.readStates()["b1"])
}

// requireLateUSBHeals lets the host return. Its first two resets fail.
func (l *remoteLab) requireLateUSBHeals() {
	l.t.Helper()
	l.host.renewSession()
	for range 2 {
		l.host.reportReset(l.host.holdDevice("b1", toClean), "no such port")
		require.Empty(l.t, l.host.listToClean(), "a retry follows a pause")
		l.passSeconds(11, l.runner, l.host)
		require.Equal(l.t, []string{"b1"}, l.host.listToClean())
	}
	l.host.reportReset(l.host.holdDevice("b1", toClean), "")
}

func TestDeadHost_ClosesAnIdleDeviceUntilItsReset(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t)
	l.passSeconds(25, l.runner)
	l.requireState(operator.StatusFree)
	l.passSeconds(10, l.runner)
	require.Equal(t, lease.Queued, l.runner.acquireDevices("job", time.Hour, "b").Code)
	set, _, err := l.runner.at.Operators.ReadLiveScopes(t.Context())
	require.NoError(t, err)
	faults := set.ListDeviceFaults()
	require.Equal(t, []string{"host"}, faults[0].Nodes)

	l.passSeconds(400, l.runner)
	blocked, err := l.runner.at.Operators.Blocked(t.Context(), admin(), "", page.Request{})
	require.NoError(t, err)
	require.Equal(t, operator.StepRepairDevice, blocked.Rows[0].Verdict.Step, "it needs no reopening")
	require.Empty(t, l.runner.set().Waiters[0].Parked)

	l.requireLateUSBHeals()
	require.Equal(t, map[string]string{"b1": "job"}, l.runner.holders())
}

func TestDeadHost_CausesRetriesOnlyUntilAResetSucceeds(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t)
	l.passSeconds(35, l.runner)
	l.requireLateUSBHeals()
	l.host.reportReset(l.host.holdDevice("b1", toWork), "bricked")
	l.requireState(operator.StatusQuarantined)
}

func TestDeadHost_QuarantinesNoDeviceThatWasInUse(t *testing.T) {
	t.Parallel()
	for name, useDevice := range map[string]func(*remoteLab){
		"a job ends during the outage": func(l *remoteLab) {
			l.runner.endLease(l.runner.holdDevice("b1", toWork), cleanEnd)
			l.passSeconds(60, l.runner)
		},
		"a job outlasts the outage": func(l *remoteLab) {
			held := l.runner.holdDevice("b1", toWork)
			l.passSeconds(60, l.runner)
			l.requireState(operator.StatusHeld)
			l.runner.endLease(held, cleanEnd)
		},
		"a job dies with the host": func(l *remoteLab) {
			l.host.holdDevice("b1", toWork)
			l.passSeconds(60, l.runner)
		},
		"a reset dies with the host": func(l *remoteLab) {
			l.runner.endLease(l.runner.holdDevice("b1", toWork), cleanEnd)
			l.host.holdDevice("b1", toClean)
			l.passSeconds(60, l.runner)
		},
		"the host dies before it claims its reset": func(l *remoteLab) {
			l.runner.endLease(l.runner.holdDevice("b1", toWork), cleanEnd)
			reset := l.host.deviceRequest("reset", 0, "b1")
			reset.Purpose = lease.Clean
			reset.Live = false
			require.Equal(l.t, lease.Acquired, l.host.acquireAsGiven(reset).Code)
			l.passSeconds(60, l.runner)
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := startRemoteLab(t)
			useDevice(l)
			l.requireLateUSBHeals()
			l.requireState(operator.StatusFree)
		})
	}
}

func TestDeadHost_LeavesAReservedOrDrainedDeviceAlone(t *testing.T) {
	t.Parallel()
	for want, r := range map[operator.ScopeStatus]inmemory.ReservationRequest{
		operator.StatusReserved: {Kind: reservation.Units, Units: 1, For: time.Hour},
		operator.StatusDrained:  {Kind: reservation.Drain, Cause: reservation.Maintenance},
	} {
		l := startRemoteLab(t)
		r.CommandID = l.runner.at.NewID()
		r.On = "acme/device:b1"
		r.Why = "demo"
		_, _, err := l.runner.at.Operators.CreateReservation(t.Context(), admin(), r)
		require.NoError(t, err)
		l.passSeconds(60, l.runner)
		l.requireState(want)
		require.Empty(t, l.host.listToClean())
	}
}

func TestDeadHost_LeavesADeviceOpenThatOnlyTheHostCanUse(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t, "host")
	l.passSeconds(60, l.runner)
	l.requireState(operator.StatusUnreachable)
}

func TestDeadHost_LeavesADeviceToASecondHost(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t)
	l.runner.declareHooks(anyDevices...)
	l.passSeconds(60, l.runner)
	l.requireState(operator.StatusFree)
}

func TestDeadHost_IsNotInferredFromAnOutageOfTheAuthority(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t)
	l.clock.Advance(time.Minute)
	l.runner.renewSession() // it is back before the first sweep
	l.passSeconds(25, l.runner)
	l.requireState(operator.StatusFree)
	l.passSeconds(15, l.runner)
	l.requireState(operator.StatusResetting)
}

func TestDeadHost_CausesNoTransactionWhileItStaysDead(t *testing.T) {
	t.Parallel()
	var c lockCounter
	w := newWorld(t)
	cfg := labOf("b1", "b2", "b3")
	cfg.Policy.Rules = nil
	runner := w.register(w.start(c.attachTo(cfg)), "runner")
	host := w.register(runner.at, "host")
	host.declareHooks(anyDevices...)
	runner.holdDevice("b2", toWork)
	runner.drain("b3")
	require.Positive(t, c.countLocks(func() { w.passSeconds(40, runner) }))
	require.Zero(t, c.countLocks(func() { w.passSeconds(40, runner) }))
}

func TestDeadHost_LeavesTheDeviceOfAnotherSiteAlone(t *testing.T) {
	t.Parallel()
	c, _, west := ownerAndStandby(t)
	runner := west.node("runner")
	require.NoError(t, runner.at.ReloadDevices(t.Context(), labOf("b1").Devices))
	host := west.node("host")
	host.declareHooks(anyDevices...)
	_, _, err := host.at.Nodes.Close(t.Context(), host.caller, host.at.NewID(), host.id, "nonce")
	require.NoError(t, err)
	for range 60 {
		runner.renewSession()
		c.pass(time.Second)
	}
	require.Empty(t, host.listToClean())
}

func TestDeadHost_IsNoticedBetweenTheJobsOfShortLivedRunners(t *testing.T) {
	t.Parallel()
	l := startRemoteLab(t)
	l.passSeconds(30, l.host)
	for range 35 {
		l.clock.Advance(time.Second)
		l.host.at.Sweep(t.Context())
	}
	l.requireState(operator.StatusResetting)
}

package node_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func withProcessSearch(c *node.Config) { c.SearchesProcesses = true }

func isSurvivorReport(m node.Message) bool { return m.Command != nil && m.Command.Result != nil }

func isCleanedRelease(m node.Message) bool { return m.Command != nil && m.Command.Cleaned != nil }

func stuckProcess() []node.Survivor { return []node.Survivor{{PID: 4712, StartTime: 2, Name: "flash"}} }

func supervisorBinding() node.Binding {
	return node.Binding{Stream: true, Work: "deploy", PID: 4711, StartTime: 1, Supervised: true}
}

// renewFor keeps the session alive, and lists l in each set.
func (b *testBed) renewFor(d time.Duration, l lease.Lease) {
	for range d / time.Second {
		b.advanceClock(time.Second)
		if b.hasPending(isFetch) {
			b.deliverSet(l)
		}
		if b.hasPending(isHeartbeat) {
			b.renewSession()
		}
	}
}

func TestI5_Survivors_HoldBackTheReceipt(t *testing.T) {
	t.Parallel()
	effect := node.ProcessTree{Supervisor: supervisorBinding(), Variable: "FORGEYARD_EFFECT=1"}
	begins := map[string]func(ownership.Key) node.Event{
		"command": func(key ownership.Key) node.Event { return node.Attach{Hold: key, Binding: supervisorBinding()} },
		"effect":  func(key ownership.Key) node.Event { return node.Track{Hold: key, Tree: effect} },
	}
	ends := map[string]func(*testBed, ownership.Key, *lease.Lease){
		"release":     func(b *testBed, key ownership.Key, _ *lease.Lease) { b.applyEvent(node.Release{Hold: key}) },
		"dead caller": func(b *testBed, key ownership.Key, _ *lease.Lease) { b.applyEvent(node.Abandon{Hold: key}) },
		"force release": func(b *testBed, _ ownership.Key, l *lease.Lease) {
			b.forceRelease(*l)
			l.State, l.EndReason = lease.Draining, lease.ForceReleased
		},
	}
	for work, begin := range begins {
		for how, end := range ends {
			t.Run(work+"/"+how, func(t *testing.T) {
				t.Parallel()
				b := setup(t, withProcessSearch)
				key, l := b.acquireHold()
				b.applyEvent(begin(key))
				b.survivors = stuckProcess()
				end(b, key, &l)
				b.renewFor(time.Minute, l)
				require.NotZero(t, b.kills)
				requireReleaseDelayed(b, key)

				b.restartNode()
				b.registerSession(true, l)
				b.renewFor(time.Minute, l)
				requireReleaseDelayed(b, key)

				b.survivors = nil
				b.renewFor(time.Second, l)
				require.Equal(t, l.ID, b.takeMessage(isRelease).Command.Release.Lease)
			})
		}
	}
}

func requireReleaseDelayed(b *testBed, key ownership.Key) {
	b.t.Helper()
	require.False(b.t, b.hasPending(isRelease) || b.hasPending(isCleanedRelease))
	require.Equal(b.t, "flash (4712)", b.takeMessage(isSurvivorReport).Command.Result.Survivors)
	held, _ := b.node.Held(key)
	require.Equal(b.t, "flash (4712)", held.Survivors)
	require.Equal(b.t, 1, b.node.Status().Working)
}

func TestI5_Survivors_OfAResetHook(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch, func(c *node.Config) { c.Resets = func(scope.Scope) bool { return true } })
	key, l := b.acquireHold()
	b.applyEvent(node.Release{Hold: key})
	b.survivors = stuckProcess()
	b.applyEvent(node.ResetEnded{Hold: key, Reset: node.Reset{Result: node.ResetDone}})
	b.renewFor(time.Minute, l)
	requireReleaseDelayed(b, key)

	b.restartNode()
	b.registerSession(true, l)
	b.renewFor(time.Minute, l)
	requireReleaseDelayed(b, key)
	require.Equal(t, 1, b.hooks)

	b.survivors = nil
	b.renewFor(time.Second, l)
	require.Equal(t, 2, b.hooks)
}

func TestI5_Survivors_OfAHiddenRunLastUntilItsConnectionCloses(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch)
	key, l := b.acquireHold()
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Work: "deploy", Supervised: true, Pausable: true}})
	b.forceRelease(l)
	l.State, l.EndReason = lease.Draining, lease.ForceReleased
	b.renewFor(time.Minute, l)
	require.False(t, b.hasPending(isRelease))
	require.Contains(t, b.takeMessage(isSurvivorReport).Command.Result.Survivors, "cannot see")

	b.applyEvent(node.Silent{Hold: key})
	b.renewFor(time.Second, l)
	require.True(t, b.hasPending(isRelease))
}

func TestI5_Survivors_OfARunWhoseRelayEndsMayWorkUntilItsDeadline(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch)
	key, l := b.acquireHold()
	binding := node.Binding{Stream: true, Work: "deploy", Supervised: true, Pausable: true, Relayed: true}
	require.False(t, binding.IsHiddenRun(), "the end of the relay would count as the end of the work")
	b.applyEvent(node.Attach{Hold: key, Binding: binding})

	b.applyEvent(node.Abandon{Hold: key})
	b.renewFor(b.cfg.Budget.UncertainAfter, l)
	require.False(t, b.hasPending(isRelease))

	b.renewFor(time.Minute, l)
	require.True(t, b.hasPending(isRelease))
}

func TestSurvivors_NothingIsKilledAfterItWasSeenToEnd(t *testing.T) {
	t.Parallel()
	for name, then := range map[string]func(*testBed, ownership.Key){
		"a release without a response": func(b *testBed, key ownership.Key) { b.applyEvent(node.Release{Hold: key}) },
		"a reboot":                     func(b *testBed, _ ownership.Key) { b.cfg.BootID += "2" },
		"the end of the work": func(b *testBed, key ownership.Key) {
			b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Stream: true}})
		},
	} {
		b := setup(t, withProcessSearch)
		key, _ := b.acquireHold()
		b.applyEvent(node.Attach{Hold: key, Binding: supervisorBinding()})
		then(b, key)
		b.survivors = stuckProcess() // somebody else's by now
		b.restartNode()
		b.advanceClock(time.Hour)
		require.Zero(t, b.kills+b.node.Status().Working, name)
	}
}

func TestSurvivors_UnsupervisedWorkIsNotSearchedFor(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch)
	key, _ := b.acquireHold()
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Work: "deploy", PID: 4711, Pausable: true}})
	b.survivors = stuckProcess()
	b.applyEvent(node.Release{Hold: key})
	require.True(t, b.hasPending(isRelease))
}

func TestSurvivors_AnEndedHoldTracksNoNewEffect(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch)
	key, l := b.acquireHold()
	b.forceRelease(l)
	w := b.node.Step(b.now, node.Track{Hold: key, Tree: node.ProcessTree{Supervisor: supervisorBinding(), Variable: "FORGEYARD_EFFECT=1"}})
	require.ErrorIs(t, w.Answer.Err, node.ErrNoHold)
}

func TestSurvivors_AReportFitsIntoItsField(t *testing.T) {
	t.Parallel()
	b := setup(t, withProcessSearch)
	key, l := b.acquireHold()
	b.applyEvent(node.Attach{Hold: key, Binding: supervisorBinding()})
	for pid := range 1000 {
		b.survivors = append(b.survivors, node.Survivor{PID: pid + 1, Name: strings.Repeat("x", 60)})
	}
	b.applyEvent(node.Release{Hold: key})
	b.renewFor(10*time.Second, l)
	names := b.takeMessage(isSurvivorReport).Command.Result.Survivors
	require.LessOrEqual(t, len(names), lease.MaxReason)
	require.Contains(t, names, " and 997 more")
}

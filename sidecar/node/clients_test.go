package node_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func (b *testBed) acquireAsClient(client string) ownership.Key {
	key, _ := b.acquireHold()
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Client: client}})
	return key
}

// runConfirmed lets time pass with a renewed session, and applies the events in each second.
func (b *testBed) runConfirmed(d time.Duration, events ...node.Event) {
	for range d / time.Second {
		b.advanceClock(time.Second / 2)
		b.advanceClock(time.Second / 2)
		for b.hasPending(isHeartbeat) {
			b.renewSession()
		}
		for _, e := range events {
			b.applyEvent(e)
		}
	}
}

func TestKeepAlive_CountsOnlyForItsUserAndClient(t *testing.T) {
	b := setup(t)
	key := b.acquireAsClient("one")
	b.runConfirmed(time.Minute, node.KeepAlive{Client: "one"})
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)

	b.runConfirmed(20*time.Second, node.KeepAlive{Client: "two"}, node.KeepAlive{UID: 7, Client: "one"})
	require.Equal(t, ownership.Lost, b.entries[key].Term.State)
	require.Equal(t, ownership.CallerGone, b.currentTerm(key).Reason)
	require.True(t, b.hasPending(isRelease))

	b.applyEvent(node.KeepAlive{Client: "one"})
	require.Equal(t, ownership.Lost, b.currentTerm(key).State)
}

func TestSilentClient_KeepsItsHoldDuringADeclaredEffect(t *testing.T) {
	isRunning := true
	b := setup(t, func(c *node.Config) { c.HasDeclaredEffect = func(string) bool { return isRunning } })
	key := b.acquireAsClient("one")
	b.runConfirmed(time.Minute)
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)

	isRunning = false
	b.runConfirmed(2 * time.Second)
	require.Equal(t, ownership.Lost, b.currentTerm(key).State)
}

// A caller of /v1/acquire learns of the interval only with its grant.
func TestSilentClient_IsNotBlamedForItsWait(t *testing.T) {
	b := setup(t)
	b.acquireHold() // keeps the session confirmed
	key := b.startWith(func(r *node.Request) {
		r.Scope = environmentScope("staging")
		r.Binding.Client = "one"
	})
	b.runConfirmed(time.Minute)
	b.grantAndConfirm()

	b.runConfirmed(10 * time.Second)
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)
	b.runConfirmed(10 * time.Second)
	require.Equal(t, ownership.Lost, b.currentTerm(key).State)
}

func TestSilentClient_IsNotBlamedForAStalledSidecar(t *testing.T) {
	b := setup(t)
	key := b.acquireAsClient("one")
	for range 4 {
		b.advanceClock(5 * time.Second)
		b.renewSession()
	}
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)
}

func TestSilentClient_IsJudgedByThePresentPolicy(t *testing.T) {
	for policy, want := range map[lease.OnUncleanEnd]ownership.State{
		lease.FreeAfter:      ownership.Lost,
		lease.ReconcileAfter: ownership.Owned,
		lease.CleanAfter:     ownership.Owned,
		"":                   ownership.Owned,
	} {
		b := setup(t)
		key, l := b.acquireHold()
		b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Stream: true, Client: "one", SilenceNeedsFree: true}})
		b.runConfirmed(12 * time.Second)
		l.OnUncleanEnd = policy
		b.deliverSet(l)

		b.runConfirmed(8 * time.Second)
		require.Equal(t, want, b.currentTerm(key).State, policy)
	}
}

func TestFetchPolicy_TakesOnlyALaterSet(t *testing.T) {
	b := setup(t)
	key, l := b.acquireHold()
	b.version.Version++
	b.applyEvent(node.Nudged{Version: b.version})
	b.advanceClock(time.Second / 2)
	b.advanceClock(time.Second / 2)
	l.OnUncleanEnd = lease.FreeAfter
	for _, want := range []lease.OnUncleanEnd{"", lease.FreeAfter} {
		b.applyEvent(node.FetchPolicy{Hold: key})
		b.deliverSet(l)
		held, _ := b.node.Held(key)
		require.Equal(t, want, held.FreshPolicy)
	}
	b.applyEvent(node.FetchPolicy{Hold: key})
	require.False(t, b.hasPending(isFetch))
}

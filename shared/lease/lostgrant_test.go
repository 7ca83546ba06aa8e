package lease_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// setupWithLostGrant has a store that still lists L1 of node a. It has lost the release, and the grant to
// node b, whose copy it returns.
func setupWithLostGrant(t *testing.T) (*testbed, lease.Lease) {
	b, e := setupWithHolder(t)
	held := b.c.Leases[0]
	held.ID = "L2"
	held.Session = "b"
	held.Node = b.c.Sessions["b"].Node
	held.Epoch = e + 1
	b.loseData(true)
	b.facts.Failover = true
	return b, held
}

func (b *testbed) reclaimLost(held lease.Lease) lease.Answer {
	return b.applyChange(lease.ReclaimLostGrant(b.facts, b.policy, b.c, b.c.Sessions[held.Session].Nonce, held, ""))
}

func TestALostGrantReplacesItsPredecessor(t *testing.T) {
	t.Parallel()
	b, held := setupWithLostGrant(t)
	require.Equal(t, lease.Claimed, b.reclaimLost(held).Code)
	require.Equal(t, lease.Claimed, b.reclaimLost(held).Code, "a retry")
	require.Equal(t, held.Epoch, b.c.Scope.Epoch)
	require.Equal(t, lease.Lost, b.reclaimLease("a", held.Epoch-1).Code)

	b.passTimeInPause(maxTTL + lockDelay)
	b.sendHeartbeat("a", 0)
	b.sendHeartbeat("b", 0)
	require.Equal(t, lease.Done, b.applyChange(lease.ReopenAfterDataLoss(b.facts, b.policy, b.c, b.c.Scope)).Code)
	require.Equal(t, lease.Busy, b.acquireLease("a", "L3").Code)
	require.Equal(t, lease.Done, b.releaseLease("b", "L2", held.Epoch, lease.Released, 0).Code)
	require.Equal(t, lease.Acquired, b.acquireLease("a", "L3").Code)
}

func TestALostGrantGetsNoMoreTimeThanItsPolicyAllows(t *testing.T) {
	t.Parallel()
	b, held := setupWithLostGrant(t)
	b.policy.MaxHold, held.AcquiredAt = time.Minute, b.facts.Now.Add(time.Hour)
	require.Equal(t, b.facts.Stamp().Add(time.Minute), b.reclaimLost(held).Lease.MaxUntil)
}

func TestALostGrantThatMustEndStaysLost(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*testbed, *lease.Lease){
		"a restore":          func(b *testbed, _ *lease.Lease) { b.facts.Failover = false },
		"a site":             func(b *testbed, _ *lease.Lease) { b.facts.Domains = &domain.Map{} },
		"after the pause":    func(b *testbed, _ *lease.Lease) { b.facts.Pause = lease.NoPause() },
		"granted again":      func(b *testbed, _ *lease.Lease) { b.c.Scope.Epoch, _ = epoch.Next(b.c.Scope.Epoch, b.facts.Generation) },
		"a quarantine":       func(b *testbed, _ *lease.Lease) { b.c.Scope.State = lease.Quarantined },
		"confirmed effects":  func(b *testbed, _ *lease.Lease) { b.policy.ConfirmEach = true },
		"to reconcile":       func(_ *testbed, l *lease.Lease) { l.Purpose = lease.Reconcile },
		"no such slot":       func(_ *testbed, l *lease.Lease) { l.Slots = []int{1} },
		"a slot twice":       func(_ *testbed, l *lease.Lease) { l.Slots = []int{0, 0} },
		"not exclusive":      func(_ *testbed, l *lease.Lease) { l.Exclusive = false },
		"an earlier epoch":   func(_ *testbed, l *lease.Lease) { l.Epoch -= 2 },
		"the epoch of L1":    func(_ *testbed, l *lease.Lease) { l.Epoch-- },
		"a live predecessor": func(b *testbed, l *lease.Lease) { b.reclaimLease("a", l.Epoch-1) },
		"reported as unknown": func(b *testbed, l *lease.Lease) {
			b.applyChange(lease.RestoreLease(b.facts, b.policy, b.c, lease.LostLease{Node: l.Node, Lease: l.ID, Epoch: l.Epoch}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, held := setupWithLostGrant(t)
			change(b, &held)
			require.Equal(t, lease.Lost, b.reclaimLost(held).Code)
		})
	}
}

func TestValidateRefusesAWrongReclaim(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*lease.Case, *lease.Lease){
		"a quarantine":      func(c *lease.Case, _ *lease.Lease) { c.Scope.State = lease.Quarantined },
		"confirmed effects": func(_ *lease.Case, l *lease.Lease) { l.Confirm = true },
		"to reconcile":      func(_ *lease.Case, l *lease.Lease) { l.Purpose = lease.Reconcile },
		"the epoch of L1":   func(_ *lease.Case, l *lease.Lease) { l.Epoch-- },
		"an earlier epoch":  func(_ *lease.Case, l *lease.Lease) { l.Epoch -= 2 },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b, held := setupWithLostGrant(t)
			ch, _ := lease.ReclaimLostGrant(b.facts, b.policy, b.c, b.c.Sessions["b"].Nonce, held, "")
			change(&b.c, &ch.Leases[slices.IndexFunc(ch.Leases, func(l lease.Lease) bool { return l.ID == held.ID })])
			_, err := lease.Validate(b.c, ch)
			require.ErrorContains(t, err, "lease: L2: ")
		})
	}
}

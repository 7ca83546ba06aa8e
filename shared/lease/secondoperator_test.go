package lease_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// twoOperators is a held scope whose force release needs two operators, with its audit log.
type twoOperators struct {
	*testbed
	epoch epoch.Epoch
	lines []lease.Audit
}

func setupTwoOperators(t *testing.T) *twoOperators {
	b := setup(t)
	b.policy.ForceReleasePeople, b.policy.SecondPersonWithin = 2, time.Minute
	b.registerNodes("a")
	return &twoOperators{testbed: b, epoch: b.acquireAndClaim("a", "L1")}
}

func (b *twoOperators) forceReleaseAs(actor string, accept bool) lease.Answer {
	r := lease.ForceReleaseRequest{Epoch: b.epoch, Actor: actor, Reason: "reason of " + actor, AcceptUnreconciled: accept}
	ch, a := lease.ForceReleaseByOperators(b.facts, b.policy, b.c, r, b.lines)
	b.lines = append(b.lines, ch.Audit...)
	return b.applyChange(ch, a)
}

func (b *twoOperators) listPendingForces() []lease.PendingForce {
	return b.facts.PendingForces(b.policy, b.c, b.lines)
}

func TestOnePersonCannotForceWhatNeedsTwo(t *testing.T) {
	t.Parallel()
	b := setupTwoOperators(t)
	for _, actor := range []string{"oncall-1", "oncall-1", "Oncall-1"} {
		a := b.forceReleaseAs(actor, false)
		require.Equal(t, lease.Rejected, a.Code)
		require.Equal(t, lease.SecondPersonNeeded, a.Reason)
	}
	require.Equal(t, lease.Live, b.c.Leases[0].State)
	require.Equal(t, b.epoch, b.c.Scope.Epoch)
	require.Len(t, b.listPendingForces(), 1, "a repeat records nothing")

	require.Equal(t, lease.IsDraining, b.forceReleaseAs("oncall-2", false).Code)
	require.Equal(t, []string{"force-release-requested", "force-released"}, []string{b.lines[0].Action, b.lines[1].Action})
	require.Equal(t, "oncall-2", b.lines[1].Actor)
	require.Equal(t, "reason of oncall-2 (requested by oncall-1: reason of oncall-1)", b.lines[1].Reason)
	require.Empty(t, b.listPendingForces())
	require.Equal(t, lease.AlreadyEnded, b.forceReleaseAs("oncall-1", false).Code)
	require.Equal(t, lease.SecondPersonNeeded, b.forceReleaseAs("oncall-2", true).Reason, "accepting what is unreconciled is another decision")
}

func TestARequestForAForceReleaseAppliesToNothingElse(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		between       func(*twoOperators)
		first, second bool // AcceptUnreconciled
	}{
		"more than was requested": {second: true},
		"less than was requested": {first: true},
		"after its time":          {between: func(b *twoOperators) { b.passTimeWithHeartbeats(time.Minute, "a") }},
		"from far in the future":  {between: func(b *twoOperators) { b.lines[0].At = b.facts.Now.Add(time.Hour) }},
		"of another scope":        {between: func(b *twoOperators) { b.lines[0].Scope += "-2" }},
		"of another action":       {between: func(b *twoOperators) { b.lines[0].Action = "reconcile-claimed" }},
		"the next holder": {between: func(b *twoOperators) {
			b.releaseLease("a", "L1", b.epoch, lease.Released, 0)
			b.epoch = b.acquireAndClaim("a", "L2")
		}},
		"the blocked scope that its holder left": {first: true, second: true, between: func(b *twoOperators) {
			b.releaseLease("a", "L1", b.epoch, lease.Released, 1)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			b := setupTwoOperators(t)
			b.forceReleaseAs("oncall-1", c.first)
			if c.between != nil {
				c.between(b)
			}
			require.Equal(t, lease.SecondPersonNeeded, b.forceReleaseAs("oncall-2", c.second).Reason)
			require.Contains(t, []lease.Code{lease.IsDraining, lease.Done}, b.forceReleaseAs("oncall-1", c.second).Code, "the second call was a request itself")
		})
	}
}

func TestAForceReleaseThatWouldEndNothingRecordsNoRequest(t *testing.T) {
	t.Parallel()
	b := setupTwoOperators(t)
	b.epoch++
	require.Equal(t, lease.WrongEpoch, b.forceReleaseAs("oncall-1", false).Reason)
	require.Empty(t, b.lines)
}

func TestTwoPeopleMustNameTheSameHolder(t *testing.T) {
	t.Parallel()
	b := &twoOperators{testbed: setup(t)}
	b.policy.Requirement = lease.Capacity
	b.policy.Capacity = 2
	b.policy.ForceReleasePeople = 2
	b.registerNodes("a", "b")
	one, other := b.acquireAndClaim("a", "L1"), b.acquireAndClaim("b", "L2")
	b.epoch = one
	b.forceReleaseAs("oncall-1", false)
	b.epoch = other
	require.Equal(t, lease.SecondPersonNeeded, b.forceReleaseAs("oncall-2", false).Reason)
	require.Len(t, b.listPendingForces(), 2)
	b.epoch = one
	require.Equal(t, lease.IsDraining, b.forceReleaseAs("oncall-2", false).Code)
}

package node_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func (b *testBed) releaseWithResult(key ownership.Key, status lease.JobStatus) {
	b.applyEvent(node.Release{Hold: key, Ending: node.Ending{Result: lease.JobResult{Status: status}}})
}

func TestJobSuccess_NeedsAStatedSuccess(t *testing.T) {
	t.Parallel()
	for _, status := range []lease.JobStatus{lease.JobSucceeded, lease.JobFailed, ""} {
		b := setup(t)
		key, its := b.acquireWith()
		b.releaseWithResult(key, status)
		if status == lease.JobSucceeded {
			require.Equal(t, []node.JobSuccess{{Lease: its.ID}}, b.successes)
		} else {
			require.Empty(t, b.successes, status)
		}
	}
}

func TestJobSuccess_OfAStepCountsOnlyForThatStep(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, its := b.acquireWith()
	step := b.startWith(withParent(outer))
	b.releaseWithResult(step, lease.JobSucceeded)
	require.Equal(t, []node.JobSuccess{{Lease: its.ID, Step: step}}, b.successes)
}

func TestJobSuccess_DoesNotCountAfterALoss(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, its := b.acquireForCommand()
	b.loseLease(its)
	b.releaseWithResult(key, lease.JobSucceeded)
	require.Empty(t, b.successes)
}

func TestJobSuccess_DoesNotCountUnderPerEffectConfirmation(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key := b.startWith()
	granted := b.newGrant()
	granted.Answer.Lease.Confirm = true
	b.applyEvent(granted)
	live := *granted.Answer.Lease
	live.State = lease.Live
	b.applyEvent(b.newReply(b.takeMessage(isClaim), lease.Claimed, &live))
	b.releaseWithResult(key, lease.JobSucceeded)
	require.True(t, b.hasPending(isRelease))
	require.Empty(t, b.successes)
}

func TestCrash_CountsOnlyForAConfinedJobThatStillHasItsLease(t *testing.T) {
	t.Parallel()
	confined := func(r *node.Request) { r.Confined = true }
	device, err := scope.Parse("acme/device:pixel-7")
	require.NoError(t, err)
	onDevice := func(r *node.Request) { r.Scope = device }
	for name, c := range map[string]struct {
		options        optionList
		isLost, counts bool
	}{
		"confined":     {options: optionList{confined}, counts: true},
		"not confined": {},
		"fenced":       {options: optionList{withFence}},
		"a device":     {options: optionList{confined, onDevice}},
		"lost":         {options: optionList{confined}, isLost: true},
	} {
		b := setup(t)
		key, its := b.acquireForCommand(c.options...)
		if c.isLost {
			b.loseLease(its)
		}
		b.applyEvent(node.Release{Hold: key, Ending: node.Ending{Crashed: true}})
		require.Equal(t, c.counts, len(b.crashes) == 1, name)
	}
}

package node_test

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func TestARestartDoesNotProlongADetachedHold(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Detach: 2 * time.Second}})
	b.advanceClock(time.Second)
	b.restartNode()
	b.registerSession(true, l)
	b.advanceClock(time.Second - time.Millisecond)
	require.Equal(t, ownership.Owned, b.currentTerm(key).State)
	b.advanceClock(time.Millisecond)
	release := b.takeMessage(isRelease).Command.Release
	require.Equal(t, lease.CallerGone, release.Why)
	require.Equal(t, lease.JobTimeOver, release.Result.Interruption)
}

func TestALostHoldIsNotDetached(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, l := b.acquireHold()
	b.forceRelease(l)
	w := b.node.Step(b.now, node.Attach{Hold: key, Binding: node.Binding{Detach: time.Hour}})
	require.ErrorIs(t, w.Answer.Err, node.ErrNoHold)
}

func isPlannedEnd(m node.Message) bool {
	return m.Command != nil && m.Command.Result != nil && m.Command.Result.PlannedEndIn != nil
}

// detachHold returns the report of the planned end.
func (b *testBed) detachHold(key ownership.Key, d time.Duration) node.Message {
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Detach: d}})
	return b.takeMessage(isPlannedEnd)
}

func TestPlannedEnd_ExtensionFollowsTheReportInFlight(t *testing.T) {
	t.Parallel()
	b := setup(t)
	key, _ := b.acquireHold()
	first := b.detachHold(key, time.Hour)
	require.Equal(t, time.Hour, *first.Command.Result.PlannedEndIn)
	b.applyEvent(node.Attach{Hold: key, Binding: node.Binding{Detach: 2 * time.Hour}})
	require.False(t, b.hasPending(isPlannedEnd), "it could overtake the first")
	b.applyEvent(b.newReply(first, lease.Done, nil))
	require.Equal(t, 2*time.Hour, *b.takeMessage(isPlannedEnd).Command.Result.PlannedEndIn)
}

func TestPlannedEnd_IsRepeatedOnlyIfTheAuthorityMayLackIt(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		err        error
		losesData  bool
		isRepeated bool
	}{
		"recorded":        {},
		"failed":          {err: errors.New("unavailable"), isRepeated: true},
		"older authority": {err: &node.MalformedError{Detail: "too old"}},
		"data loss":       {losesData: true, isRepeated: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := setup(t)
			key, _ := b.acquireHold()
			reply := b.newReply(b.detachHold(key, time.Hour), lease.Done, nil)
			reply.Err = c.err
			b.applyEvent(reply)
			b.advanceClock(b.cfg.Budget.Interval)
			if c.losesData {
				b.version.Generation++
			}
			b.renewSession()
			require.Equal(t, c.isRepeated, b.hasPending(isPlannedEnd))
		})
	}
}

func TestPlannedEnd_IsNotReportedInsideARun(t *testing.T) {
	t.Parallel()
	b := setup(t)
	outer, l := b.acquireWith(withLineage("p"))
	require.Equal(t, l.ID, b.currentTerm(b.startWith(withParent(outer), withDetach)).Lease)
	require.False(t, b.hasPending(isPlannedEnd))
}

package node_test

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func withBypassReports(r *node.Request) {
	r.Confined = true
	r.ReportsBypass = true
}

func withDevice(r *node.Request) { r.Scope, _ = scope.Parse("acme/device:board") }

// setupWithoutWrites returns a node whose journal has no write.
func setupWithoutWrites(t *testing.T) *testBed {
	b := setup(t, withProcessSearch)
	b.sentNoWrite = true
	return b
}

func TestProof_EndsWithEachWayAroundTheSidecar(t *testing.T) {
	t.Parallel()
	inside := func(run ownership.Key, options ...requestOption) []requestOption {
		return append(options, withParent(run), withConfinement)
	}
	for _, tt := range []struct {
		name string
		act  func(b *testBed, run ownership.Key)
		want node.Bypass
	}{
		{"nothing", func(*testBed, ownership.Key) {}, node.BypassNone},
		{"a nested run", func(b *testBed, run ownership.Key) { b.acquireWith(inside(run, withScope("db"))...) }, node.BypassNone},
		{"a report", func(b *testBed, run ownership.Key) { b.applyEvent(node.ReportBypass{Hold: run}) }, node.BypassPossible},
		{"a device of a nested run", func(b *testBed, run ownership.Key) { b.acquireWith(inside(run, withDevice)...) }, node.BypassPossible},
		{"the release of a step", func(b *testBed, run ownership.Key) {
			b.applyEvent(node.Release{Hold: b.startWith(inside(run)...), Ending: node.Ending{Bypassed: true}})
		}, node.BypassPossible},
		{"a hold that can outlast the run", func(b *testBed, run ownership.Key) {
			b.applyEvent(node.Attach{Hold: b.startWith(inside(run)...), Binding: node.Binding{Detach: time.Hour}})
			b.applyEvent(node.Release{Hold: run, Ending: cancelledEnding})
		}, node.BypassUnreported},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setupWithoutWrites(t)
			run, l := b.acquireForCommand(withBypassReports)
			tt.act(b, run)
			require.Equal(t, tt.want, b.covers[l.ID].Bypass)
		})
	}
}

func TestProof_OfADetachedHoldNeedsItsRelease(t *testing.T) {
	t.Parallel()
	b := setupWithoutWrites(t)
	run, _ := b.acquireForCommand(withBypassReports)
	acquire, l := b.acquireWith(withParent(run), withConfinement, withScope("db"), withDetach)
	require.Equal(t, node.BypassUnreported, b.covers[l.ID].Bypass)
	b.applyEvent(node.Release{Hold: acquire, Ending: cancelledEnding})
	require.True(t, b.takeReceipt().SentNoWrite)
}

func TestProof_TakesOnlyAReleaseThatWouldKnowOfABypass(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name    string
		release func(b *testBed, run ownership.Key)
		want    bool
	}{
		{"a cancel", func(b *testBed, run ownership.Key) { b.applyEvent(node.Release{Hold: run, Ending: cancelledEnding}) }, true},
		{"a success", func(b *testBed, run ownership.Key) { b.releaseWithResult(run, lease.JobSucceeded) }, false},
		{"a program inside the run", func(b *testBed, run ownership.Key) {
			program, _ := b.acquireWith(withParent(run), withConfinement, withScope("db"))
			b.applyEvent(node.Release{Hold: program, Ending: cancelledEnding})
		}, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setupWithoutWrites(t)
			run, _ := b.acquireForCommand(withConfinement) // as of 0.9
			tt.release(b, run)
			require.Equal(t, tt.want, b.takeReceipt().SentNoWrite)
		})
	}
}

func rebootWithCovers(b *testBed, _ ownership.Key) {
	b.stored.Covers = slices.Collect(maps.Values(b.covers))
	b.stored.HasStartMarker = true
	b.cfg.BootID += "2"
	b.restartNode()
}

func TestProof_SparesOnlyARunThatARebootHasEnded(t *testing.T) {
	t.Parallel()
	run := node.Binding{Stream: true, Work: "deploy", Supervised: true, PID: 10}
	abandon := func(b *testBed, key ownership.Key) { b.applyEvent(node.Abandon{Hold: key}) }
	for _, tt := range []struct {
		name    string
		binding node.Binding
		end     func(*testBed, ownership.Key)
		left    int
	}{
		{"a run that a reboot ends", run, rebootWithCovers, 0},
		{"a run that is killed", run, abandon, 1},
		{"work that a program has named", node.Binding{Stream: true, Work: "flash"}, rebootWithCovers, 1},
	} {
		t.Run(tt.name, func(t *testing.T) {
			b := setupWithoutWrites(t)
			key, _ := b.acquireWith(withBypassReports)
			b.applyEvent(node.Attach{Hold: key, Binding: tt.binding})
			tt.end(b, key)
			require.Len(t, b.leftEffects, tt.left)
		})
	}
}

func TestProof_OfALaterLeaseCountsAnEarlierBypass(t *testing.T) {
	t.Parallel()
	b := setupWithoutWrites(t)
	run, _ := b.acquireForCommand(withBypassReports)
	b.applyEvent(node.ReportBypass{Hold: run})
	_, l := b.acquireWith(withParent(run), withConfinement, withScope("db"))
	require.Equal(t, node.BypassPossible, b.covers[l.ID].Bypass)
}

func TestProof_NeedsTheJournalOfItsCover(t *testing.T) {
	t.Parallel()
	for journal, want := range map[string]bool{"journal": true, "a new journal": false} {
		t.Run(journal, func(t *testing.T) {
			b := setupWithoutWrites(t)
			key, l := b.acquireWith(withBypassReports)
			b.stored.Covers = []node.Cover{b.covers[l.ID]}
			b.stored.HasStartMarker = true
			b.cfg.Journal = journal
			b.restartNode()
			b.registerSession(true, l)
			b.applyEvent(node.Release{Hold: key, Ending: cancelledEnding})
			require.Equal(t, want, b.takeReceipt().SentNoWrite)
		})
	}
}

func TestProof_LeavesNoResultAfterADataLoss(t *testing.T) {
	t.Parallel()
	b := setupWithoutWrites(t)
	key, _ := b.acquireInPresentGeneration(withBypassReports)
	b.raiseGeneration()
	b.applyEvent(node.Release{Hold: key, Ending: cancelledEnding})
	b.releaseErasedLease()
	require.False(t, b.hasPending(isInterruptionResult))
}

func TestProof_SettlesACrashOnlyWithoutABypass(t *testing.T) {
	t.Parallel()
	for name, isBypassed := range map[string]bool{"all fenced": false, "with Docker": true} {
		t.Run(name, func(t *testing.T) {
			b := setupWithoutWrites(t)
			run, _ := b.acquireForCommand(withBypassReports)
			b.applyEvent(node.Release{Hold: run, Ending: node.Ending{Crashed: true, Bypassed: isBypassed}})
			require.Equal(t, isBypassed, len(b.crashes) == 0)
		})
	}
}

// Otherwise nothing would refuse the retry of that step.
func TestProof_OfAKilledStepNeedsEachLeaseOfItsJob(t *testing.T) {
	t.Parallel()
	var written string
	b := setup(t, withProcessSearch, func(c *node.Config) {
		c.MayHaveWritten = func(lease string) bool { return lease == written }
	})
	run, l := b.acquireForCommand(withBypassReports)
	written = l.ID
	step, _ := b.acquireWith(withParent(run), withConfinement, withScope("db"))
	b.attachCommand(step, 12)
	rebootWithCovers(b, step)
	require.Len(t, b.leftEffects, 2)
}

func TestProof_OfANestedLeaseEndsWithABypassOfItsRun(t *testing.T) {
	t.Parallel()
	b := setupWithoutWrites(t)
	run, _ := b.acquireForCommand(withBypassReports)
	_, l := b.acquireWith(withParent(run), withConfinement, withScope("db"))
	require.Equal(t, node.BypassNone, b.covers[l.ID].Bypass)
	b.applyEvent(node.ReportBypass{Hold: run})
	require.Equal(t, node.BypassPossible, b.covers[l.ID].Bypass)
}

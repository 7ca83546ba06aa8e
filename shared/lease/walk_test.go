package lease_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// walker takes random steps over the rules of one reconciling scope, and tracks
// what is unsettled. It uses only its requests and their responses for that,
// not the records.
type walker struct {
	*testbed
	t       *rapid.T
	seq     int
	epochs  map[string]epoch.Epoch
	claimed map[string]bool // something may have run under it
	clean   map[string]bool // its holder's receipt said that nothing is unknown, or an operator accepted
	dirty   map[string]bool // ended uncleanly, not settled since
	missing bool            // there was a data loss, and nobody has checked the scope since
	granted bool            // the last step granted the scope for work
	highest epoch.Epoch
}

func newWalker(t *testing.T, r *rapid.T) *walker {
	w := &walker{
		testbed: setup(t),
		t:       r,
		epochs:  map[string]epoch.Epoch{},
		claimed: map[string]bool{},
		clean:   map[string]bool{},
		dirty:   map[string]bool{},
	}
	w.registerNodes("a", "b")
	return w
}

func (w *walker) drawNode() string { return rapid.SampledFrom([]string{"a", "b"}).Draw(w.t, "node") }

// drawLeaseID returns the id of any lease that was requested so far.
func (w *walker) drawLeaseID() string {
	if w.seq == 0 {
		return "none"
	}
	return fmt.Sprintf("L%d", rapid.IntRange(1, w.seq).Draw(w.t, "lease"))
}

func (w *walker) acquireFor(p lease.Purpose) {
	n := w.drawNode()
	w.seq++
	id := fmt.Sprintf("L%d", w.seq)
	a := w.applyChange(lease.Acquire(w.facts, w.policy, w.c, lease.AcquireRequest{
		Session: n,
		Nonce:   n,
		LeaseID: id,
		Holder:  lease.Holder{Kind: lease.HolderController, ID: n},
		Purpose: p,
	}))
	if a.Code != lease.Acquired {
		return
	}
	require.Greater(w.t, a.Epoch, w.highest, "I2")
	w.highest = a.Epoch
	w.epochs[id] = a.Epoch
	w.granted = p == lease.Work
}

func (w *walker) claimAny() {
	id := w.drawLeaseID()
	a := w.claimLease(w.drawNode(), id, w.epochs[id])
	if a.Code == lease.Claimed {
		w.claimed[id] = true
	}
}

func (w *walker) releaseAny() {
	id := w.drawLeaseID()
	unknown := rapid.IntRange(0, 1).Draw(w.t, "unknown")
	n := w.drawNode()
	why := rapid.SampledFrom([]lease.EndReason{lease.Released, lease.CallerGone}).Draw(w.t, "why")
	a := w.releaseLease(n, id, w.epochs[id], why, unknown)
	if a.Code == lease.Done && unknown == 0 {
		w.clean[id] = true
	}
}

func (w *walker) accountAny() {
	id := w.drawLeaseID()
	unknown := rapid.IntRange(0, 1).Draw(w.t, "unknown")
	a := w.accountForLease(w.drawNode(), id, w.epochs[id], unknown)
	if a.Code == lease.Done && unknown == 0 {
		delete(w.dirty, id)
		w.clean[id] = true // it may have ended in this very step
	}
}

func (w *walker) resolveAll() {
	var all []lease.Resolution
	if rapid.Bool().Draw(w.t, "every effect") {
		for _, e := range w.c.Evidence {
			all = append(all, lease.Resolution{Effect: e.Effect.ID, Outcome: effect.Failed, Seen: "nothing"})
		}
	}
	left := len(w.c.Evidence) - len(all)
	a := w.resolveEffects(lease.ResolveRequest{Actor: "dev01", Resolutions: all, Reopen: true, Seen: "looked"})
	if a.Code == lease.Done {
		require.Zero(w.t, left, "reopened with effects that nobody resolved")
		w.markChecked()
	}
}

// markChecked records that every lease that has ended by now is settled.
func (w *walker) markChecked() {
	w.dirty, w.missing = map[string]bool{}, false
	for id := range w.ended {
		w.clean[id] = true
	}
}

func (w *walker) forceAny() {
	accept := rapid.Bool().Draw(w.t, "accept")
	held := len(w.c.Leases) > 0
	closed := w.c.Scope.State != lease.Open
	var target string
	if held {
		target = w.c.Leases[0].ID
	}
	a := w.forceRelease(w.visibleEpoch(), accept)
	w.highest = max(w.highest, a.Epoch)
	tookEffect := a.Code == lease.Done || a.Code == lease.IsDraining
	if !accept || !tookEffect {
		return
	}
	switch {
	case closed && w.c.Scope.State == lease.Open: // nobody held it any more
		w.markChecked()
	case held:
		w.clean[target] = true
	}
}

// visibleEpoch returns the epoch that an operator sees.
func (w *walker) visibleEpoch() epoch.Epoch {
	if len(w.c.Leases) > 0 {
		return w.c.Leases[0].Epoch
	}
	return w.c.Scope.Epoch
}

// reportUnknownEffect adds an unknown effect to the first unsettled lease, as a heartbeat would.
func (w *walker) reportUnknownEffect() {
	for _, l := range w.c.Unsettled {
		id := "E-" + l.ID
		w.c.Evidence = append(w.c.Evidence, lease.Evidence{Effect: effect.Effect{ID: id, Lease: l.ID, State: effect.Unknown}, Node: l.Node})
		return
	}
}

func (w *walker) loseHistory() {
	w.facts.Generation++
	w.facts.Pause = lease.Pause{Whole: true}
	if w.c.Scope.Epoch > 0 {
		w.missing = true
	}
	w.applyChange(w.facts.Forget(w.policy, w.c, "cut"), lease.Answer{})
}

func (w *walker) passRandomTime() {
	d := time.Duration(rapid.IntRange(0, 70).Draw(w.t, "seconds")) * time.Second
	w.passTimeInPause(d)
}

// runStep calls do, and then compares the records with what the walker expects.
func (w *walker) runStep(do func()) {
	dirty := len(w.dirty)
	missing := w.missing
	before := w.c.Scope.State
	w.granted = false
	ended := len(w.ended)
	do()
	if len(w.ended) > ended {
		for id, l := range w.ended {
			if w.claimed[id] && !w.clean[id] && l.Holder.Kind != lease.HolderPerson {
				w.dirty[id] = true
			}
			delete(w.claimed, id)
		}
	}
	if w.granted {
		require.Zero(w.t, dirty, "I6: granted for work while leases were unsettled")
		require.False(w.t, missing, "I6: granted for work over a cut history")
		require.Equal(w.t, lease.Open, before)
	}
	if len(w.dirty) > 0 || w.missing {
		require.NotEqual(w.t, lease.Open, w.c.Scope.State, "I6: open with %v unsettled, history missing: %t", w.dirty, w.missing)
	}
}

func TestI6_RandomStepsNeverGrantOverWhatNobodySettled(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(r *rapid.T) {
		w := newWalker(t, r)
		does := func(f func()) func(*rapid.T) { return func(r *rapid.T) { w.t = r; w.runStep(f) } }
		r.Repeat(map[string]func(*rapid.T){
			"work":      does(func() { w.acquireFor(lease.Work) }),
			"claim":     does(w.claimAny),
			"release":   does(w.releaseAny),
			"account":   does(w.accountAny),
			"reconcile": does(func() { w.acquireFor(lease.Reconcile) }),
			"person":    does(func() { w.highest = max(w.highest, w.claimToReconcile("dev01").Epoch) }),
			"resolve":   does(w.resolveAll),
			"force":     does(w.forceAny),
			"report":    does(w.reportUnknownEffect),
			"beat":      does(func() { w.sendHeartbeat(w.drawNode(), 0) }),
			"settle":    does(w.settleScope),
			"wait":      does(w.passRandomTime),
			"cut":       does(w.loseHistory),
		})
	})
}

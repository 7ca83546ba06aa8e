package decide_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

func TestI9_ARequestThatIsSentAgainKeepsItsPositionAndGainsNone(t *testing.T) {
	const most = waitqueue.MaxPriority
	for name, c := range map[string]struct {
		again    decide.Submission
		change   func(w *world, former *waitqueue.Waiter)
		position int
	}{
		"at another site":                {again: decide.Submission{Waited: 20 * time.Minute, MaxPriority: most}, position: 2},
		"a claim within the aging bound": {again: decide.Submission{Waited: lease.MaxWait, MaxPriority: 15}, position: 3},
		"a claim without priorities":     {again: decide.Submission{Waited: lease.MaxWait}, position: 4},
		"with proof":                     {again: decide.Submission{Former: "former"}, position: 2},
		"more than the proof shows":      {again: decide.Submission{Former: "former", Waited: time.Hour, MaxPriority: most}, position: 2},
		"after a missed turn":            {again: decide.Submission{Former: "former", Waited: time.Hour, MaxPriority: most, MissedTurn: true}, position: 4},
		"the proof of another job":       {decide.Submission{Former: "former"}, func(_ *world, v *waitqueue.Waiter) { v.Holder.ID = "other" }, 4},
		"the proof of another node":      {decide.Submission{Former: "former"}, func(_ *world, v *waitqueue.Waiter) { v.Node = "other" }, 4},
		"the proof for another scope":    {decide.Submission{Former: "former"}, func(w *world, v *waitqueue.Waiter) { v.ScopeRequests = askOneUnitEach(w.addScope("dns", 1)) }, 4},
		"the proof has had its turn":     {decide.Submission{Former: "former"}, func(_ *world, v *waitqueue.Waiter) { v.State = waitqueue.Granted }, 4},
		"the proof has left long ago":    {decide.Submission{Former: "former"}, func(w *world, v *waitqueue.Waiter) { v.EndedAt = w.now.Add(-2 * time.Minute) }, 4},
	} {
		w := newWorld()
		w.paused = true
		prod, end := w.addScope("prod", 1), w.now
		for _, ago := range []time.Duration{40, 30, 18, 10} { // the holder, and three that wait
			w.now = end.Add(-ago * time.Minute)
			w.openSessions("a")
			w.submitWaiting("a", nil, prod)
		}
		w.now = end
		w.openSessions("a", "b")
		job := waitqueue.Waiter{ID: "former", Session: "b", Node: "node-b", Purpose: lease.Work, Holder: lease.Holder{Kind: lease.HolderRun, ID: "job"}, ScopeRequests: askOneUnitEach(prod)}
		former := job.Enqueue(end.Add(-20*time.Minute), time.Minute).Leave(end, lease.Cancelled, "")
		if c.change != nil {
			c.change(w, &former)
		}
		w.waiters["former"], job.ID = former, "again"
		c.again.Waiter = job
		c.again.Nonce = "nonce-b"
		c.again.Wait = time.Hour

		require.Equal(t, lease.Queued, w.runActions(decide.Submit(c.again))[0].Code, name)
		require.Equal(t, c.position, 1+slices.IndexFunc(w.waitersOf(prod), func(v waitqueue.Waiter) bool { return v.ID == "again" }), name)
	}
}

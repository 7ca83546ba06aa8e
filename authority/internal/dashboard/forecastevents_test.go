package dashboard

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/forecast"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// laterEvent is what happens to a scope while a job without --patient waits for it.
type laterEvent struct {
	before func(*forecastBench)
	event  func(*forecastBench)
	want   forecast.Outcome
	says   string
}

func listLaterEvents() map[string]laterEvent {
	enter := func(kind forecast.Kind) func(*forecastBench) {
		return func(b *forecastBench) { b.enter(states{kind}) }
	}
	freezeFor := func(d time.Duration) func(*forecastBench) {
		return func(b *forecastBench) { b.freezeByPattern(d) }
	}
	holdOnDoomedNode := func(isConfined bool) func(*forecastBench) {
		return func(b *forecastBench) { b.holdOnDoomedNode(isConfined) }
	}
	return map[string]laterEvent{
		"timed block, then freeze":       {enter(forecast.TimedBlock), freezeFor(time.Hour), forecast.Rejected, "is rejected when the block ends at"},
		"timed block, then short freeze": {enter(forecast.TimedBlock), freezeFor(time.Minute), forecast.Starts, "The job starts"},
		"held, then freeze":              {enter(forecast.Held), freezeFor(time.Hour), forecast.Rejected, "is rejected when a holder's lease ends"},
		"kept, then freeze":              {enter(forecast.Kept), freezeFor(time.Hour), forecast.Rejected, "is rejected when a holder's lease ends"},
		"revoked, with a block":          {holdOnDoomedNode(false), (*forecastBench).revoke, forecast.Rejected, "Node doomed was revoked"},
		"revoked, with a timed block":    {holdOnDoomedNode(true), (*forecastBench).revoke, forecast.Starts, "the block ends by itself"},
		"force-released, then silent":    {holdOnDoomedNode(false), (*forecastBench).forceReleaseUnconfirmed, forecast.Rejected, "does not confirm"},
	}
}

func (b *forecastBench) checkLaterEvent(e laterEvent) {
	e.before(b)
	id := b.enqueue("next", 30*time.Minute, false)
	e.event(b)
	job := b.readJobForecast(id)
	require.Equal(b.t, e.want, job.Outcome, joinSentences(job.Describe()))
	require.Contains(b.t, joinSentences(job.Describe()), e.says)
	b.checkViewsOfJob(job)
	b.checkItHappens(job, false)
}

// freezeByPattern locks no scope, and so serves no queue.
func (b *forecastBench) freezeByPattern(duration time.Duration) {
	r := operator.ReservationRequest{CommandID: ulid.Make().String(), Kind: "freeze", On: "acme/environment:*", Why: "the sale", For: duration}
	a, _, err := b.Operator.CreateReservation(b.t.Context(), replicatest.Admin(), r)
	require.NoError(b.t, err)
	require.Equal(b.t, lease.Done, a.Code, a.Detail)
}

func (b *forecastBench) holdOnDoomedNode(isConfined bool) {
	n := b.RegisterWith("doomed", nodes.Registration{Grace: time.Minute})
	request := n.Acquisition(benchScope, "db-1", 0)
	request.Confined = isConfined
	n.Claim(*n.Acquire(request, lease.Acquired).Lease)
}

func (b *forecastBench) revoke() {
	_, err := b.Operator.RevokeNode(b.t.Context(), replicatest.Admin(), operator.NodeDecision{Node: "doomed", Reason: "stolen"})
	require.NoError(b.t, err)
}

func (b *forecastBench) forceRelease() {
	s, err := scope.Parse(benchScope)
	require.NoError(b.t, err)
	view, err := b.store.Scope(b.t.Context(), s)
	require.NoError(b.t, err)
	r := operator.ForceRelease{CommandID: ulid.Make().String(), Scope: benchScope, Epoch: view.Leases[0].Epoch, Reason: "it hangs"}
	a, _, err := b.Operator.ForceRelease(b.t.Context(), replicatest.Admin(), r)
	require.NoError(b.t, err)
	require.Equal(b.t, lease.IsDraining, a.Code, a.Detail)
}

// forceReleaseUnconfirmed stops when the session of the holder has expired, and its lease still drains.
func (b *forecastBench) forceReleaseUnconfirmed() {
	b.forceRelease()
	b.advance(time.Minute)
}

func TestForecast_DrainingHolderOfLiveNodeMayEndAnyTime(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.hold(b.healthy, "web-1", holding{})
	id := b.enqueue("next", time.Hour, false)
	b.forceRelease()
	require.Equal(t, forecast.Unknown, b.readJobForecast(id).Outcome)
	page := b.readPage(b.dashboard.showJobPage, "/job?id="+id)
	require.Contains(t, page, "web-1 is losing it: force-released.")
	require.Contains(t, page, "If node healthy does not confirm")
}

func TestForecast_FreezeRejectsAtReleaseWithoutUsualTime(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.hold(b.healthy, "web-1", holding{})
	id := b.enqueue("next", 30*time.Minute, false)
	b.freezeByPattern(time.Hour)
	require.Contains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+id), "The job is rejected when a holder's lease ends and")
}

func TestRevokePreview_TellsATimedBlock(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.holdOnDoomedNode(true)
	require.Contains(t, b.readPage(b.dashboard.showRevokeNodeForm, "/revoke?n=doomed"), "Scopes blocked for a time")
}

func TestJobPage_NamesTheRevocationOfItsNode(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.hold(b.healthy, "web-1", holding{})
	n := b.Register("doomed", "")
	request := n.Acquisition(benchScope, "next", time.Hour)
	n.Acquire(request, lease.Queued)
	b.revoke()
	b.step()
	require.Contains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+request.ID), "Its node doomed was revoked")
}

func TestJobPage_GivesNoAdviceAfterATimeout(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	b.enter(states{forecast.TimedBlock})
	id := b.enqueue("next", time.Minute, false)
	require.Equal(t, forecast.TimesOut, b.awaitOutcome(id, false))
	require.Contains(t, b.readPage(b.dashboard.showJobPage, "/job?id="+id), "Not granted within 1m0s; "+benchScope+" was still blocked.")
}

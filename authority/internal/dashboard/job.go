package dashboard

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/words"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// How many of those before and behind a job its page shows.
const (
	shownAhead  = 4
	shownBehind = 2
)

// jobData is one request, for the developer whose job made it.
type jobData struct {
	operator.Request
	Of    *scopeData // while it waits: the scope that holds it up
	Index int        // in that queue; beyond the end if it is far back
}

func (d *Dashboard) loadJobData(r *request) (data jobData, err error) {
	if data.Request, err = d.Operator.ExplainRequest(r.Context(), r.User, r.Value("id")); err != nil || data.State != operator.RequestWaiting {
		return data, err
	}
	if data.Of, err = d.loadScopeData(r, data.blockingScope().String()); err != nil {
		return data, err
	}
	data.Index = slices.IndexFunc(data.Of.Queue, func(w waitqueue.Waiter) bool { return w.ID == data.Job.Request })
	if data.Index < 0 {
		data.Index = len(data.Of.Queue)
	}
	return data, nil
}

// blockingScope returns the scope that decides the forecast. If only other jobs are in the way, it returns the
// one that has parked the job, or else the first one that has a blocker.
func (j jobData) blockingScope() scope.Scope {
	if !j.Forecast.IsRoutine() {
		return j.Forecast.Scope
	}
	if slices.Contains(j.Scopes, j.Scope) {
		return j.Scope
	}
	for _, b := range j.Picture.Blockers {
		if slices.Contains(j.Scopes, b.Scope) {
			return b.Scope
		}
	}
	return j.Scopes[0]
}

func (d *Dashboard) showJobPage(r *request) (view, error) {
	data, err := d.loadJobData(r)
	v := view{Template: "job", Solo: true, Embedded: true, Shape: fixedShape, Data: data}
	if data.Of == nil {
		v.Template = "job-ended"
	}
	return v, err
}

// DescribeEnd returns the detail of a request that has ended without a grant, as a sentence.
func (j jobData) DescribeEnd() []textPart {
	text := j.Detail
	if lease.Reasons()[j.Reason].DetailOmitsCause && len(j.Scopes) == 1 { // the detail then continues the reason, as in "by ann until 12:00"
		text = "the scope was " + string(j.Reason) + " " + strings.Replace(text, access.OperatorPrefix, "", 1)
	}
	return markCode([]textPart{{Text: words.Sentence(text)}})
}

// FindLaterRequest returns the request with which the job of an ended one waits now, or nil. A sidecar that has
// lost its session asks again under a new id.
func (r *request) FindLaterRequest(j jobData) *waitqueue.Waiter {
	for _, w := range r.Board.Waiters {
		isSameJob := w.Holder == j.Job.Holder && w.Node == j.Job.Node && w.Origin == j.Job.Origin
		if isSameJob && w.EnqueuedAt.After(j.Job.Since) && slices.Contains(w.Scopes(), j.Scopes[0]) {
			return w
		}
	}
	return nil
}

// Shut returns the freeze, drain or reservation that keeps the job waiting, or nil.
func (j jobData) Shut() *reservation.Reservation {
	if j.Reason == "" {
		return nil
	}
	return j.Of.Shut()
}

// Ahead returns the first of those who are served before the job.
func (j jobData) Ahead() []waitqueue.Waiter { return firstN(j.listAllAhead(), shownAhead) }

func (j jobData) listAllAhead() []waitqueue.Waiter {
	letsJobPass := func(w waitqueue.Waiter) bool { return !j.Forecast.IsBehind(w) }
	return slices.DeleteFunc(slices.Clone(j.Of.Queue[:j.Index]), letsJobPass)
}

// Between counts the others of them.
func (j jobData) Between() int { return max(len(j.listAllAhead()), j.Position-1) - len(j.Ahead()) }

// Behind returns the first of those who are served after it.
func (j jobData) Behind() []waitqueue.Waiter {
	return firstN(j.Of.Queue[min(j.Index+1, len(j.Of.Queue)):], shownBehind)
}

// HolderLink returns the page of the job that holds the open scope alone, or "".
func (j jobData) HolderLink() string {
	h := j.Of.Only()
	if h == nil || j.Of.Closure != nil {
		return ""
	}
	return h.Origin.Valid().Link
}

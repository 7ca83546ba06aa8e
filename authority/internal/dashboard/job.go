package dashboard

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
	waittree "github.com/forgeyard/concurrency/shared/refusal"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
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
	if data.Request, err = d.Operator.ExplainRequest(r.Context(), r.Person, r.Value("id")); err != nil || data.State != operator.RequestWaiting {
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

// blockingScope returns the scope that is closed to the job, or else the first one that has a
// blocker.
func (j jobData) blockingScope() scope.Scope {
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

// Shut returns the freeze, drain or reservation that keeps the job waiting, or nil.
func (j jobData) Shut() *reservation.Reservation {
	if j.Reason == "" {
		return nil
	}
	return j.Of.Shut
}

// Ahead returns the first of those who are served before the job.
func (j jobData) Ahead() []waitqueue.Waiter { return firstN(j.Of.Queue[:j.Index], shownAhead) }

// Between counts the others of them.
func (j jobData) Between() int { return max(j.Index, j.Position-1) - len(j.Ahead()) }

// Behind returns the first of those who are served after it.
func (j jobData) Behind() []waitqueue.Waiter {
	return firstN(j.Of.Queue[min(j.Index+1, len(j.Of.Queue)):], shownBehind)
}

// listEarlierTurns returns the requests that do not start together with the job, but before it.
func (j jobData) listEarlierTurns() []waitqueue.Waiter {
	if j.Job.Shared {
		return waittree.TrimSharedTail(j.Of.Queue[:j.Index])
	}
	return j.Of.Queue[:j.Index]
}

// AwaitedKeep returns the oldest keep of another pipeline, or nil. A job does not wait for a keep of its own.
func (j jobData) AwaitedKeep() *lease.Lease {
	lineage := ""
	if j.Index < len(j.Of.Queue) {
		lineage = j.Of.Queue[j.Index].Lineage
	}
	at := slices.IndexFunc(j.Of.Held, func(l lease.Lease) bool { return l.IsKeep() && !l.KeptFor(lineage) })
	if at < 0 {
		return nil
	}
	return &j.Of.Held[at]
}

// AwaitedJob returns the lease whose end the job probably waits for, or nil. It is never a keep.
func (j jobData) AwaitedJob() *lease.Lease {
	jobs := filterRows(j.Of.Held, func(l lease.Lease) bool { return !l.IsKeep() })
	switch {
	case len(jobs) == 0:
		return nil
	case j.Of.IsShared(): // all of them have to end
		return &jobs[len(jobs)-1]
	}
	return &jobs[0]
}

// WaitsForBothModes reports whether shared and ordinary jobs go first. The usual time is that of one mode only.
func (j jobData) WaitsForBothModes() bool {
	hasOtherMode := func(w waitqueue.Waiter) bool { return w.Options.Shared != j.Of.IsShared() }
	return len(j.Of.Held) > 0 && slices.ContainsFunc(j.listEarlierTurns(), hasOtherMode)
}

// Turns is how long those before the job usually take, after the present holder.
func (j jobData) Turns() time.Duration {
	return j.Of.Usual.Median * time.Duration(len(j.listEarlierTurns())/max(j.Of.Policy.Slots(), 1))
}

// Start returns when the job probably starts, or the zero time if nobody can say.
func (j jobData) Start() time.Time {
	s := j.Of
	awaited := j.AwaitedJob()
	if !s.Usual.Known() || awaited == nil || j.AwaitedKeep() != nil {
		return time.Time{}
	}
	free := awaited.AcquiredAt.Add(s.Usual.Median)
	if free.Before(s.Window.Now) {
		return time.Time{}
	}
	return free.Add(j.Turns())
}

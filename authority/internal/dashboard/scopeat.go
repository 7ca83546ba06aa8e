package dashboard

import (
	"cmp"
	"html/template"
	"net/http"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/picture"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/moment"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// scopeAtData is a scope at a time that the user has chosen.
type scopeAtData struct {
	operator.PastScope
	Window picture.Window
}

// showScopeAtPage falls back to the present if the time is wrong.
func (d *Dashboard) showScopeAtPage(r *request) (view, error) {
	var data scopeAtData
	at, err := r.parseTimeField("at", moment.Last)
	if err == nil {
		data.PastScope, err = d.Operator.ScopeAt(r.Context(), r.Person, r.Value("s"), at)
	}
	if err == nil {
		data.Window = data.chooseWindow(d.Operator.StoreNow())
		return view{Template: "scope-at", Nav: "leases", Data: data}, nil
	}
	if input.IsError(err) {
		r.Problem = err.Error()
	} else if !isScopeUnknown(err) {
		return view{}, err
	}
	v, err := d.showPresentScope(r)
	v.Status, v.Shape = cmp.Or(v.Status, http.StatusBadRequest), ""
	return v, err
}

// chooseWindow returns a window with the starts and ends of all that gets a line.
func (s scopeAtData) chooseWindow(now time.Time) picture.Window {
	var times []time.Time
	for _, l := range s.ShownHolders() {
		times = append(times, l.AcquiredAt, cmp.Or(l.EndedAt, now))
	}
	for _, w := range s.ShownQueue() {
		times = append(times, w.EnqueuedAt, cmp.Or(w.EndedAt, now))
	}
	return picture.Around(s.At, times)
}

// ShownHolders returns the holders that get a line.
func (s scopeAtData) ShownHolders() []lease.Lease { return firstN(s.Holders, pageRows) }

// ShownQueue returns the requests that get a line.
func (s scopeAtData) ShownQueue() []waitqueue.Waiter { return firstN(s.Queue, pageRows) }

// HolderLane draws a lease from its grant to its end.
func (s scopeAtData) HolderLane(l lease.Lease, now time.Time) template.HTML {
	return s.Window.Lane(34).Bar("held", s.Window.X(l.AcquiredAt), s.Window.X(cmp.Or(l.EndedAt, now)), formatShortHolder(l.Holder, l.Node)).HTML()
}

// WaitLane draws a request from its arrival until it left the queue.
func (s scopeAtData) WaitLane(w waitqueue.Waiter, now time.Time) template.HTML {
	return s.Window.Lane(34).Box("wait", s.Window.X(w.EnqueuedAt), s.Window.X(cmp.Or(w.EndedAt, now)), -5, 10).HTML()
}

// scopeAtURL returns the page of a scope at the grant of a lease.
func scopeAtURL(l lease.Lease) template.URL {
	return pageURL("/scope", "s", l.Scope, "at", l.AcquiredAt.UTC().Format(time.RFC3339Nano))
}

package dashboard

import (
	"html/template"
	"net/http"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/picture"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/words"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// releaseData is what a force release of one lease would do.
type releaseData struct {
	*scopeData
	Holder *liveLease  // nil: the lease has ended
	Epoch  epoch.Epoch // that was asked for
	Ended  lease.Lease // with that epoch, if it is among the latest
}

// loadReleaseData reads the scope and the lease that the request names. Without an epoch that is the
// only holder.
func (d *Dashboard) loadReleaseData(r *request) (data releaseData, err error) {
	if data.scopeData, err = d.loadScopeData(r, r.Value("s")); err != nil {
		return data, err
	}
	if data.Holder = data.Only(); r.Value("epoch") == "" && r.Method == http.MethodGet {
		return data, nil
	}
	if data.Epoch, err = r.parseEpochField(); err != nil {
		return data, err
	}
	data.Holder = nil
	if at := slices.IndexFunc(data.Held, func(l lease.Lease) bool { return l.Epoch == data.Epoch }); at >= 0 {
		data.Holder = &data.Holders[at]
	}
	if at := slices.IndexFunc(data.Past, func(l lease.Lease) bool { return l.Epoch == data.Epoch }); at >= 0 {
		data.Ended = data.Past[at]
	}
	return data, nil
}

func (d *Dashboard) showForceReleaseForm(r *request) (view, error) {
	data, err := d.loadReleaseData(r)
	switch {
	case err != nil:
		return view{}, err
	case data.Holder == nil && data.Epoch != 0:
		return leaseAlreadyEndedView(data), nil
	case data.Holder == nil || data.Holder.State == lease.Draining:
		return view{Redirect: scopePageURL(data.Scope)}, nil
	}
	data.Calls, err = d.Operator.CallsOf(r.Context(), data.Holder.Lease)
	return view{Template: "force-release", Nav: "leases", Data: data}, err
}

func leaseAlreadyEndedView(data releaseData) view {
	return view{Template: "force-release-late", Nav: "leases", Status: http.StatusConflict, Data: data}
}

func (d *Dashboard) submitForceRelease(r *request) (view, error) {
	data, err := d.loadReleaseData(r)
	if err != nil {
		return view{}, err
	}
	if data.Holder != nil {
		if err := r.checkTypedName("holder", actorDisplayName(data.Holder.Holder.ID)); err != nil {
			return view{}, err
		}
	}
	a, replayed, err := d.Operator.ForceRelease(r.Context(), r.Person, operator.ForceRelease{
		CommandID: r.Value("command"), Scope: data.Scope.String(), Epoch: data.Epoch, Reason: r.Value("reason"),
	})
	if err == nil && (a.Reason == lease.WrongEpoch || a.Code == lease.AlreadyEnded && a.Lease == nil) {
		data, err = d.loadReleaseData(r)
		return leaseAlreadyEndedView(data), err
	}
	return view{Redirect: scopePageURL(data.Scope)}, errorIfForceReleaseRejected(a, replayed, err)
}

// Asked returns the requests that a form with these values would confirm.
func (s *scopeData) Asked(e epoch.Epoch, unchecked bool) []lease.PendingForce {
	return filterRows(s.Pending, func(f lease.PendingForce) bool { return f.Epoch == e && f.AcceptUnreconciled == unchecked })
}

// errorIfForceReleaseRejected is errorIfRejected, except that waiting for a second operator is no
// refusal: the page of the scope shows it.
func errorIfForceReleaseRejected(a lease.Answer, replayed bool, err error) error {
	if a.Reason == lease.SecondPersonNeeded {
		return err
	}
	return errorIfRejected(a, replayed, err)
}

// Risky reports whether an outcome will be unknown, unless the calls end first.
func (d releaseData) Risky() bool { return len(d.Calls.InFlight)+len(d.Calls.Unknown) > 0 }

// Closes reports whether the scope will be closed afterwards.
func (d releaseData) Closes() bool { return d.Risky() && d.Policy.OnUncleanEnd == lease.ReconcileAfter }

// MayClose reports whether a killed command or a silent node would close it.
func (d releaseData) MayClose() bool {
	return d.Policy.OnUncleanEnd == lease.ReconcileAfter && d.Holder.Node != ""
}

// Others counts the holders that go on. With any, nobody can say who is next.
func (d releaseData) Others() int { return len(d.Holders) - 1 }

// Waiting returns the names of all who wait.
func (d releaseData) Waiting() []string { return holderIDs(d.Queue) }

// Behind returns the names of those who go on waiting.
func (d releaseData) Behind() []string {
	next := d.Next()
	return holderIDs(filterRows(d.Queue, func(w waitqueue.Waiter) bool { return next == nil || w.ID != next.ID }))
}

func holderIDs(waiters []waitqueue.Waiter) (ids []string) {
	for _, w := range waiters {
		ids = append(ids, w.Holder.ID)
	}
	return ids
}

// Picture draws the holder, its end, and what follows.
func (d releaseData) Picture() template.HTML {
	const end, next = 52, 66
	c := picture.New(44).Bar("held", 0, end, actorDisplayName(d.Holder.Holder.ID)+", "+words.Span(d.Window.Now.Sub(d.Holder.AcquiredAt))).Post(end)
	switch {
	case d.Closes() || d.Closure != nil:
		c.Box("bad", end, 100, -2, 4).Text(end+2, 16, "start", "closed until somebody has looked")
	case d.Others() > 0:
		c.Level("now", end, 100, 0).Text(end+2, 16, "start", "the other holders go on")
	case d.Next() != nil:
		c.Level("now", end, next, 0).Bar("next", next, 100, d.Next().Holder.ID).Post(next)
	default:
		c.Level("now", end, 100, 0).Text(end+2, 16, "start", "free")
	}
	return c.HTML()
}

func (d *Dashboard) showOpenUncheckedForm(r *request) (view, error) {
	s, err := d.loadScopeData(r, r.Value("s"))
	if err != nil {
		return view{}, err
	}
	if s.Record.State != lease.Blocked || len(s.Held) > 0 {
		return view{Redirect: scopePageURL(s.Scope)}, nil
	}
	return view{Template: "open-unchecked", Nav: "blocked", Data: s}, nil
}

// submitOpenUnchecked reopens a scope although nobody has checked what its holder left. The same
// decision would end a lease with that epoch, but the page shows only the epoch of a scope without one.
func (d *Dashboard) submitOpenUnchecked(r *request) (view, error) {
	s, err := input.ParseScope("s", r.Value("s"))
	if err != nil {
		return view{}, err
	}
	e, err := r.parseEpochField()
	if err != nil {
		return view{}, err
	}
	if err := r.checkTypedName("name", s.Name()); err != nil {
		return view{}, err
	}
	if r.Value("accept") == "" {
		return view{}, &input.Error{Field: "accept", Problem: "tick the box to accept what may be half done"}
	}
	return view{Redirect: scopePageURL(s)}, errorIfForceReleaseRejected(d.Operator.ForceRelease(r.Context(), r.Person, operator.ForceRelease{
		CommandID: r.Value("command"), Scope: s.String(), Epoch: e, Reason: r.Value("reason"), AcceptUnreconciled: true,
	}))
}

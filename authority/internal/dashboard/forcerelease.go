package dashboard

import (
	"errors"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// releaseData is what a force release of one lease would do.
type releaseData struct {
	*scopeData
	Holder *liveLease  // nil: the lease has ended
	Epoch  epoch.Epoch // that was asked for
	Ended  lease.Lease // with that epoch, if it is ending, or among the latest that have ended

	Preview operator.ReleasePreview
}

// loadReleaseData reads the scope and the lease that the request names. Without an epoch that is the
// only holder.
func (d *Dashboard) loadReleaseData(r *request) (data releaseData, err error) {
	if data.scopeData, err = d.loadScopeData(r, r.Value("s")); err != nil {
		return data, err
	}
	data.Holder = data.Only()
	if r.Value("epoch") == "" && r.Method == http.MethodGet {
		return data, nil
	}
	if data.Epoch, err = r.parseEpochField(); err != nil {
		return data, err
	}
	data.Holder = nil
	if at := slices.IndexFunc(data.Held, func(l lease.Lease) bool { return l.Epoch == data.Epoch || l.Delegates(data.Epoch) }); at >= 0 {
		data.Holder = &data.Holders[at]
	}
	if at := slices.IndexFunc(data.Past, func(l lease.Lease) bool { return l.Epoch == data.Epoch }); at >= 0 {
		data.Ended = data.Past[at]
	}
	if data.Holder != nil && data.Holder.IsEnding() {
		data.Ended = data.Holder.Lease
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
	if data.Calls, err = d.Operator.CallsOf(r.Context(), data.Holder.Lease); err != nil {
		return view{}, err
	}
	data.Preview, err = d.Operator.PreviewForceRelease(r.Context(), r.User, data.Scope, data.Holder.Epoch, false)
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
		if err := r.checkTypedName("holder", formatShortHolder(data.Holder.Holder, data.Holder.Node)); err != nil {
			return view{}, err
		}
	}
	return d.decideForceRelease(r, data.Scope, operator.ForceRelease{
		CommandID: r.Value("command"),
		Scope:     data.Scope.String(),
		Epoch:     data.Epoch,
		Reason:    r.Value("reason"),
	})
}

// decideForceRelease returns to the scope, which shows the stored decision or request. If nothing was stored,
// it says why.
func (d *Dashboard) decideForceRelease(r *request, s scope.Scope, decision operator.ForceRelease) (view, error) {
	own, err := d.findOwnRequest(r, s, decision)
	if err != nil {
		return view{}, err
	}
	a, replayed, err := d.Operator.ForceRelease(r.Context(), r.User, decision)
	isLate := a.Code == lease.AlreadyEnded || a.Reason == lease.WrongEpoch
	switch {
	case err != nil:
		return view{}, err
	case a.Reason == lease.SecondPersonNeeded && own != nil && !replayed:
		text := fmt.Sprintf("you have requested this force release yourself, at %s: \"%s\". Another operator must approve it. Your new reason was not recorded",
			timetext.FormatWithWeekday(own.At.UTC()), own.Reason)
		return messageView(http.StatusConflict, "Nothing was changed.", text), nil
	case a.Reason == lease.SecondPersonNeeded:
		return view{Redirect: scopePageURL(s)}, nil
	case isLate && decision.AcceptUnreconciled:
		return messageView(http.StatusConflict, "Nothing was changed.", r.Hide(a.Detail)+". Your reason was not recorded"), nil
	case isLate:
		data, err := d.loadReleaseData(r)
		return leaseAlreadyEndedView(data), err
	}
	return view{Redirect: scopePageURL(s)}, errorIfRejected(a, replayed, nil)
}

// findOwnRequest returns the pending request of the user for the same decision, or nil.
func (d *Dashboard) findOwnRequest(r *request, s scope.Scope, decision operator.ForceRelease) (*lease.PendingForce, error) {
	pending, err := d.Operator.PendingForceReleases(r.Context(), r.User, s.String())
	if errors.Is(err, coordinator.ErrNotFound) { // the decision gives the right refusal
		return nil, nil
	}
	for _, f := range pending {
		if r.HasRequested(f) && f.Epoch == decision.Epoch && f.AcceptUnreconciled == decision.AcceptUnreconciled {
			return &f, nil
		}
	}
	return nil, err
}

// HasRequested reports whether the user has made the request, and so cannot approve it.
func (r *request) HasRequested(f lease.PendingForce) bool {
	return strings.EqualFold(f.Actor, r.User.Principal())
}

// Asked returns the requests that a form with these values would confirm.
func (s *scopeData) Asked(e epoch.Epoch, unchecked bool) []lease.PendingForce {
	return filterRows(s.Pending, func(f lease.PendingForce) bool { return f.Epoch == e && f.AcceptUnreconciled == unchecked })
}

// LeavesUnknown reports whether the holder leaves an unknown outcome, however its job stops. A call that an
// earlier report has as in flight may have ended since.
func (d releaseData) LeavesUnknown() bool {
	return len(d.Calls.Unknown) > 0 || d.Calls.Asked && len(d.Calls.InFlight) > 0
}

// Certain returns the forecast if it does not depend on how the job stops, or nil.
func (d releaseData) Certain() *operator.Preview {
	switch p := d.Preview; {
	case p.Unclean != nil && d.LeavesUnknown():
		return p.Unclean
	case p.Unclean == nil || reflect.DeepEqual(buildForecastRows(p.Preview), buildForecastRows(*p.Unclean)):
		return &p.Preview
	}
	return nil
}

func (d *Dashboard) showOpenUncheckedForm(r *request) (view, error) {
	s, err := d.loadScopeData(r, r.Value("s"))
	if err != nil {
		return view{}, err
	}
	if s.Record.State != lease.Blocked || len(s.Held) > 0 {
		return view{Redirect: scopePageURL(s.Scope)}, nil
	}
	preview, err := d.Operator.PreviewForceRelease(r.Context(), r.User, s.Scope, s.Record.Epoch, true)
	return view{Template: "open-unchecked", Nav: "blocked", Data: releaseData{scopeData: s, Preview: preview}}, err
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
	return d.decideForceRelease(r, s, operator.ForceRelease{
		CommandID:          r.Value("command"),
		Scope:              s.String(),
		Epoch:              e,
		Reason:             r.Value("reason"),
		AcceptUnreconciled: true,
	})
}

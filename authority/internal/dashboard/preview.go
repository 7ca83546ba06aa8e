package dashboard

import (
	"cmp"
	"errors"
	"net/http"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// asksForPreview reports whether a form was sent with its button Preview.
func (r *request) asksForPreview() bool { return r.Value("look") != "" }

// IsResent reports whether a form is shown again, so that its boxes keep what the user has chosen.
func (r *request) IsResent() bool { return r.Method == http.MethodPost }

// toPreview returns nil where a form has no preview: the user may not decide, or a field is wrong. The
// form then says why.
func toPreview[T any](r *request, forecast T, err error) (*T, error) {
	switch {
	case err == nil:
		return &forecast, nil
	case input.IsError(err), errors.Is(err, coordinator.ErrNotFound) && r.asksForPreview():
		r.Problem = cmp.Or(r.Problem, r.Hide(err.Error()))
	case !errors.Is(err, access.ErrDenied) && !errors.Is(err, coordinator.ErrNotFound):
		return nil, err
	}
	return nil, nil
}

// forecastRow is one line of a preview.
type forecastRow struct {
	Label string
	Names []string
	Note  string
}

// buildForecastRows returns the lines that name something.
func buildForecastRows(f operator.Forecast) []forecastRow {
	return filterRows([]forecastRow{
		{Label: "Leases that end", Names: leaseHolderNames(f.Ended)},
		{Label: "Leases that continue", Names: leaseHolderNames(f.Kept)},
		{Label: "Scopes blocked", Names: scopeNames(f.Blocked), Note: "until what the holder left has been checked"},
		{Label: "Scopes reset", Names: scopeNames(f.Reset), Note: "by a reset hook, before the next job starts"},
		{Label: "Scopes reopened", Names: scopeNames(f.Reopened)},
		{Label: "Jobs that start", Names: waiterNames(f.Granted)},
		{Label: "Jobs that keep waiting", Names: waiterNames(f.Waiting)},
		{Label: "Jobs that fail unless patient", Names: waiterNames(f.Parked), Note: "a job that was started with --patient keeps waiting"},
		{Label: "Jobs that fail", Names: waiterNames(f.Failed)},
	}, func(row forecastRow) bool { return len(row.Names) > 0 })
}

// leaseHolderNames names a holder of several scopes once.
func leaseHolderNames(leases []lease.Lease) (names []string) {
	for _, l := range leases {
		names = append(names, formatShortHolder(l.Holder, l.Node))
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func scopeNames(scopes []scope.Scope) (names []string) {
	for _, s := range scopes {
		names = append(names, s.String())
	}
	return names
}

func waiterNames(waiters []waitqueue.Waiter) (names []string) {
	for _, w := range waiters {
		names = append(names, w.Holder.ID)
	}
	return names
}

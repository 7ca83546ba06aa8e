package dashboard

import (
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// form is a decision: show renders its page, and decide handles the POST.
type form struct{ show, decide handler }

// handleSubmit decides, or shows the preview. If the input is wrong or a rule refuses, it shows the form again with the
// reason and with what was typed.
func (f form) handleSubmit(r *request) (view, error) {
	if r.asksForPreview() {
		if address, ok := r.previewAddress(); ok {
			return view{Redirect: address}, nil
		}
		v, err := f.show(r)
		v.Shape = "" // an update would load the page without the form
		return v, err
	}
	v, err := f.decide(r)
	if errors.Is(err, errSentBefore) {
		r.refreshBoard()
		return sentBeforeView(http.StatusOK), nil
	}
	status := http.StatusBadRequest
	if why, refused := errors.AsType[refusal](err); why.Reason == lease.KeyConflict { // as when a field was edited
		r.refreshBoard()
		return sentBeforeView(http.StatusConflict), nil
	} else if refused {
		status = http.StatusConflict
	} else if errors.Is(err, access.ErrDenied) {
		status = http.StatusForbidden
	} else if !input.IsError(err) {
		r.refreshBoard()
		return v, err
	}
	if status == http.StatusConflict { // another decision may have come first
		r.refreshBoard()
	}
	r.Problem = r.Hide(describeError(err))
	v, err = f.show(r)
	isFormGone := errors.Is(err, coordinator.ErrNotFound) || err == nil && v.Redirect != ""
	if isFormGone { // a redirect would drop the reason
		v, r.Problem = r.unappliedView(status, r.Problem), ""
		return v, nil
	}
	if err == nil {
		v.Status, v.Shape = status, ""
	}
	return v, err
}

// sentBeforeView is the result of a form whose command has been decided before.
func sentBeforeView(status int) view {
	return messageView(status, "This form was sent before.", "its first result stands, and nothing more was changed. The page Audit shows what it did")
}

// showUnchanged is the result of a decision that has found nothing to do: the page of its subject, below the
// words of the use case.
func (r *request) showUnchanged(why string, show handler) (view, error) {
	r.refreshBoard()
	r.Problem = r.Hide(why)
	v, err := show(r)
	v.Shape = "" // an update would load the page without the reason
	return v, err
}

// refreshBoard makes the next page show what this request has changed.
func (r *request) refreshBoard() {
	if b, err := r.d.Overview.Fresh(r.Context(), r.User); err == nil {
		r.Board = b
	}
}

// refusal is a decision that a rule has refused.
type refusal struct{ lease.Answer }

// Error implements error.
func (r refusal) Error() string {
	if r.Detail == "" {
		return string(r.Code) + " " + string(r.Reason)
	}
	return r.Detail
}

// errSentBefore says that a form got the stored response of its command, so that this request has changed nothing.
var errSentBefore = errors.New("the form was sent before")

// errorIfRejected returns err, a refusal if the answer is rejected or busy, or errSentBefore for any other replay.
func errorIfRejected(a lease.Answer, replayed bool, err error) error {
	switch {
	case err != nil:
		return err
	case a.Code == lease.Rejected, a.Code == lease.Busy:
		return refusal{a}
	case replayed:
		return errSentBefore
	}
	return nil
}

func (r *request) parseEpochField() (epoch.Epoch, error) { return parseEpoch(r.Value("epoch")) }

func parseEpoch(text string) (epoch.Epoch, error) {
	e, err := epoch.ParseTyped(usertext.Term(text))
	if err != nil {
		return 0, &input.Error{Field: "epoch", Value: input.Clip(text), Problem: "must be the epoch that the page showed"}
	}
	return e, nil
}

// checkTypedName fails unless the user has typed the name of what the decision hits.
func (r *request) checkTypedName(field, name string) error {
	if text := r.Value(field); normalizeVisibleName(text) != normalizeVisibleName(name) {
		return &input.Error{Field: field, Value: input.Clip(text), Problem: "must be " + normalizeVisibleName(name)}
	}
	return nil
}

// parseTimeField reads a field as the command line reads a time, in UTC. An empty field is the zero time.
func (r *request) parseTimeField(field string, parse func(string, time.Time) (time.Time, error)) (time.Time, error) {
	text := r.Value(field)
	if text == "" {
		return time.Time{}, nil
	}
	t, err := parse(text, r.d.Operator.StoreNow().UTC())
	if err != nil {
		return t, &input.Error{Field: field, Value: input.Clip(text), Problem: timetext.Problem(err)}
	}
	return t, nil
}

// asksForPreview reports whether a form was sent with its button Preview.
func (r *request) asksForPreview() bool { return r.Value("look") != "" }

// IsResent reports whether a form is shown again, so that its boxes keep what the user has chosen.
func (r *request) IsResent() bool { return r.Method == http.MethodPost || r.asksForPreview() }

// toPreview returns nil where a form has no preview: the user may not decide, or a field is wrong. The
// form then says why.
func (r *request) toPreview[T any](forecast T, err error) (*T, error) {
	switch {
	case err == nil:
		return &forecast, nil
	case input.IsError(err), errors.Is(err, coordinator.ErrNotFound) && r.asksForPreview():
		r.Problem = cmp.Or(r.Problem, r.Hide(describeError(err)))
	case !errors.Is(err, access.ErrDenied) && !errors.Is(err, coordinator.ErrNotFound):
		return nil, err
	}
	return nil, nil
}

// shownForecastItems is how many jobs or scopes one line of a preview names.
const shownForecastItems = 4

// forecastRow is one line of a preview.
type forecastRow struct {
	Label string
	Items []forecastItem
	Note  string

	namesAll bool // an operator must see each holder that a decision hits
}

// forecastItem is a job or a scope.
type forecastItem struct {
	Name   string
	Origin lease.Origin
}

// Shown returns the items that the line names.
func (row forecastRow) Shown() []forecastItem {
	if row.namesAll {
		return row.Items
	}
	return firstN(row.Items, shownForecastItems)
}

// Unlisted counts the others.
func (row forecastRow) Unlisted() int { return len(row.Items) - len(row.Shown()) }

// buildForecastRows returns the lines that name something.
func buildForecastRows(f operator.Preview) []forecastRow {
	return filterRows([]forecastRow{
		{Label: "Leases that end", Items: holderItems(f.Ended), namesAll: true},
		{Label: "Leases that continue", Items: holderItems(f.Kept), namesAll: true},
		{Label: "Scopes blocked", Items: scopeItems(f.Blocked), Note: "until what the holder left has been checked"},
		{Label: "Scopes blocked for a time", Items: scopeItems(f.Timed), Note: "the block ends by itself (reopen_after), unless a write needs a check"},
		{Label: "Scopes reset", Items: scopeItems(f.Reset), Note: "by a reset hook, before the next job starts"},
		{Label: "Scopes reopened", Items: scopeItems(f.Reopened)},
		{Label: "Scopes that stay quarantined", Items: scopeItems(f.Quarantined), Note: "no reset runs and no job starts until an administrator reopens them"},
		{Label: "Jobs that start", Items: waiterItems(f.Granted)},
		{Label: "Jobs that keep waiting", Items: waiterItems(f.Waiting)},
		{Label: "Jobs that fail unless patient", Items: waiterItems(f.Parked), Note: "a job that was started with --patient keeps waiting"},
		{Label: "Jobs that fail", Items: waiterItems(f.Failed)},
	}, func(row forecastRow) bool { return len(row.Items) > 0 })
}

func scopeItems(scopes []scope.Scope) (items []forecastItem) {
	for _, s := range scopes {
		items = append(items, forecastItem{Name: s.String()})
	}
	return items
}

func waiterItems(waiters []waitqueue.Waiter) (items []forecastItem) {
	for _, w := range waiters {
		items = append(items, forecastItem{Name: w.Holder.ID + formatSharedMark(w.Options.Shared), Origin: w.Origin})
	}
	return items
}

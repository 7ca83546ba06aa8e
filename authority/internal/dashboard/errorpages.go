package dashboard

import (
	"context"
	"errors"
	"net/http"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
)

// message is a page that has one thing to say.
type message struct{ Headline, Text string }

func messageView(status int, headline, text string) view {
	return view{Template: "message", Status: status, Data: message{headline, text}}
}

// errorView is the one place that translates the errors of the use cases. The text of a store's
// error stays in the log, because it may name the database and its user.
func (d *Dashboard) errorView(r *request, err error) view {
	if why, refused := errors.AsType[refusal](siteErrorToRefusal(err)); refused {
		return messageView(http.StatusConflict, "This site cannot show that.", why.Error())
	}
	switch {
	case errors.Is(err, access.ErrDenied):
		d.metrics.refusals.WithLabelValues("role").Inc()
		return messageView(http.StatusForbidden, "You may not do that.", err.Error())
	case errors.Is(err, coordinator.ErrNotFound):
		return messageView(http.StatusNotFound, "Not found.", err.Error())
	case input.IsError(err):
		return messageView(http.StatusBadRequest, "This address is not understood.", err.Error())
	case errors.Is(err, context.Canceled):
		return messageView(http.StatusServiceUnavailable, "This replica is stopping.", "load the page again")
	}
	d.Log.Warn("a page of the dashboard has failed", zap.String("path", r.URL.Path), zap.Error(err))
	if errors.Is(err, store.ErrOutcomeUnknown) || r.Method == http.MethodPost && r.Board != nil {
		return messageView(http.StatusServiceUnavailable, "It is unknown whether your decision was stored.",
			"the database did not respond. Reload this page to send the same decision again: it takes effect once")
	}
	r.Board = d.Overview.LastSeen(r.Person)
	return view{Template: "error", Status: http.StatusServiceUnavailable, Shape: "error"}
}

func (d *Dashboard) rejectForeignForm(r *request) (view, error) {
	d.metrics.refusals.WithLabelValues("foreign-form").Inc()
	d.Log.Warn("a form was refused: it did not come from a page of this session", zap.String("path", r.URL.Path), zap.String("origin", r.Header.Get("Origin")))
	return messageView(http.StatusForbidden, "Nothing was changed.", "this form came from another site, or from before you signed in again. Load its page again"), nil
}

func (d *Dashboard) showNotFoundPage(*request) (view, error) {
	return messageView(http.StatusNotFound, "There is no such page.", "the API is under /v1/concurrency/, and /openapi.json describes it"), nil
}

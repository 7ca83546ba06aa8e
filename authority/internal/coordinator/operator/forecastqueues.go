package operator

import (
	"cmp"
	"context"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ForecastReopen is the dry run of Reopen for a user who gives every call an outcome, and waits for no
// silent node.
func (c *Coordinator) ForecastReopen(ctx context.Context, p access.Person, closed []Closure) (Forecast, error) {
	scopes := make([]scope.Scope, len(closed))
	for i, one := range closed {
		scopes[i] = one.Record.Scope
	}
	f, err := c.newForecaster(ctx, p, scopes...)
	if err != nil {
		return Forecast{}, err
	}
	var actions []decide.Action
	silent := silentNodeCache{}
	for _, one := range closed[:min(len(closed), engine.MaxDryRunScopes)] {
		checked := Checked{Epoch: one.Record.Epoch}
		for _, e := range one.Calls {
			checked.Resolutions = append(checked.Resolutions, lease.Resolution{Effect: e.Effect.ID, Outcome: effect.Failed, Seen: previewText})
		}
		cmd, refusal, err := c.buildReopenCommand(ctx, p, Reopening{CommandID: c.cfg.NewID(), Seen: previewText, Without: one.Silent}, checked, one.Record.Scope, silent)
		if err != nil {
			return Forecast{}, err
		}
		if f.noteIfRejected(refusal); refusal.Code == "" {
			actions = append(actions, cmd.Action)
		}
	}
	err = f.runDecision(actions...)
	return f.buildForecast(), err
}

// ForecastPrioritize is the dry run of Prioritize.
func (c *Coordinator) ForecastPrioritize(ctx context.Context, p access.Person, request string, priority int) (Forecast, error) {
	w, err := c.checkPriorityChange(ctx, p, NewPriority{Request: request, Priority: priority, Reason: previewText})
	if err != nil {
		return Forecast{}, err
	}
	f, err := c.newForecaster(ctx, p, w.Scopes()...)
	if err == nil {
		err = c.cfg.Engine.AddDeadlockCandidates(ctx, f.DryRun)
	}
	if err != nil {
		return Forecast{}, err
	}
	err = f.runDecision(decide.Prioritize(decide.NewPriority{Request: w.ID, Scopes: w.Scopes(), Priority: priority, Actor: p.Principal(), Reason: previewText}))
	return f.buildForecast(), err
}

// ForecastReservation is the dry run of CreateReservation. It shows the moment of the decision, also if
// the reservation starts later.
func (c *Coordinator) ForecastReservation(ctx context.Context, p access.Person, r Promise) (Forecast, error) {
	r.Why = cmp.Or(r.Why, previewText)
	want, on, err := c.checkReservation(p, r)
	if err != nil {
		return Forecast{}, err
	}
	scopes, err := c.listAffectedScopes(ctx, want, on)
	if err != nil {
		return Forecast{}, err
	}
	f, err := c.newForecaster(ctx, p, scopes...)
	if err != nil {
		return Forecast{}, err
	}
	err = f.runDecision(c.buildReserveAction(p, on, want, r.For))
	return f.buildForecast(), err
}

// ForecastReleaseReservation is the dry run of ReleaseReservation.
func (c *Coordinator) ForecastReleaseReservation(ctx context.Context, p access.Person, id string) (Forecast, error) {
	found, on, err := c.findReservationToChange(ctx, p, id)
	if err != nil {
		return Forecast{}, err
	}
	scopes, err := c.listAffectedScopes(ctx, found, on)
	if err != nil {
		return Forecast{}, err
	}
	f, err := c.newForecaster(ctx, p, scopes...)
	if err != nil {
		return Forecast{}, err
	}
	f.AddReservation(found)
	err = f.runDecision(decide.Unreserve(on, lease.PromiseRequest{Seen: found, Actor: p.Principal(), Why: previewText}))
	return f.buildForecast(), err
}

// listAffectedScopes returns the scope of a reservation, or those of a freeze that are waited for.
func (c *Coordinator) listAffectedScopes(ctx context.Context, r reservation.Reservation, on scope.Scope) (scopes []scope.Scope, _ error) {
	if !on.IsZero() {
		return []scope.Scope{on}, nil
	}
	waiting, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scopes: store.Selection{{r.On}}, Limit: coordinator.MaxRows})
	for _, w := range waiting {
		scopes = append(scopes, slices.DeleteFunc(w.Scopes(), func(s scope.Scope) bool { return !r.Covers(s) })...)
	}
	slices.SortFunc(scopes, scope.Scope.Compare)
	return slices.Compact(scopes), err
}

package operator

import (
	"context"
	"maps"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/scope"
)

// CountTurnedAway counts for each scope the requests that it has turned away since its time, in
// one call of the store. The result has no entry for a count of 0, nor for a scope that the user
// does not read. A count can include requests with the same reason from the minute before.
func (c *Coordinator) CountTurnedAway(ctx context.Context, p access.Person, since map[scope.Scope]time.Time) (map[scope.Scope]int, error) {
	if err := checkReadRole(p); err != nil {
		return nil, err
	}
	since = maps.Clone(since)
	maps.DeleteFunc(since, func(s scope.Scope, _ time.Time) bool { return !p.Reads(s) })
	return c.cfg.Store.CountTurnedAway(ctx, since)
}

// TurnedAway lists the latest requests that a scope has turned away since a time, newest first.
func (c *Coordinator) TurnedAway(ctx context.Context, p access.Person, s scope.Scope, since time.Time, limit int) ([]Request, error) {
	if err := checkRoleOrHide(p, access.Read, s.String(), scopeNotFoundError(p, s)); err != nil {
		return nil, err
	}
	records, err := c.cfg.Store.TurnedAway(ctx, s, since, min(max(limit, 1), store.RefusalsOfNode))
	view, out := ViewOf(p), make([]Request, len(records))
	for i, rec := range records {
		out[i] = view.redactRequest(refusalToRequest(rec, true))
	}
	return out, err
}

package store

import (
	"context"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Summaries are reads about many scopes at once.
type Summaries interface {
	// LastLeases returns the n leases with the highest epochs of each scope, ended or not, the
	// highest first. Its cost does not grow with the past of a scope.
	LastLeases(ctx context.Context, scopes []scope.Scope, n int) (map[scope.Scope][]lease.Lease, error)
	// OpenEffects lists the reported effects without an outcome whose leases are unsettled or have
	// not ended, by id.
	OpenEffects(ctx context.Context) ([]lease.Evidence, error)
	// EffectsUnder lists all that was reported under a lease, also if it is settled: the effects without
	// an outcome first, then the newest first.
	EffectsUnder(ctx context.Context, l lease.Lease, limit int) ([]lease.Evidence, error)
	// FindScopes returns the first scopes by name that were ever granted, are selected, and contain
	// the text as Fold compares it. total counts all of those. It reads every scope.
	FindScopes(ctx context.Context, of Selection, text string, limit int) (found []lease.Record, total int, err error)
	// Ordinals returns the first selected scopes by id that follow after and have an ordinal. It reads
	// every scope.
	Ordinals(ctx context.Context, of Selection, after scope.ID, limit int) ([]lease.Record, error)
}

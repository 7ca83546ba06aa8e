package store

import (
	"context"

	"github.com/forgeyard/concurrency/shared/lease"
)

// ScopePages is optional. Without it, each page of the list of scopes loads all scopes.
type ScopePages interface {
	// ScopesAfter is FindScopes for the scopes whose names follow after. total also counts the earlier ones.
	ScopesAfter(ctx context.Context, of Selection, after string, limit int) (found []lease.Record, total int, err error)
}

package operator

import (
	"cmp"
	"context"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ScopeQuery selects scopes that were ever granted.
type ScopeQuery struct {
	Pattern string // for scope.Match; empty: any
	Text    string // a part of the name, in any case; empty: any
	Limit   int
}

// Found is the first scopes by name, and the number of all.
type Found struct {
	Records []lease.Record
	Total   int
}

// FindScopes searches the scopes that a user reads.
func (c *Coordinator) FindScopes(ctx context.Context, p access.Person, q ScopeQuery) (found Found, err error) {
	if err := cmp.Or(checkReadRole(p), input.CheckOptionalText("q", q.Pattern+q.Text, 2*scope.MaxName)); err != nil {
		return found, err
	}
	found.Records, found.Total, err = c.cfg.Store.FindScopes(ctx, Readable(p).And(cmp.Or(q.Pattern, "*")), q.Text, q.Limit)
	return found, err
}

package people

import (
	"context"
	"fmt"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of the audit list.
const (
	defaultAudit = 100
	maxAudit     = 10000
)

// Audit lists who did what to one scope, or by a freeze of such a pattern, or to the
// idempotency key that an attempt has, or, without any, to nodes and join tokens, which is for administrators of every
// tenant.
func (c *Coordinator) Audit(ctx context.Context, p access.Person, of string, limit int) ([]lease.Audit, error) {
	if limit <= 0 {
		limit = defaultAudit
	}
	limit = min(limit, maxAudit)
	if of != "" {
		if err := mayRead(p); err != nil {
			return nil, err
		}
		if _, err := ulid.ParseStrict(of); err == nil {
			rec, err := c.attempt(ctx, p, of)
			if err != nil {
				return nil, err
			}
			return c.cfg.Store.Audit(ctx, rec.Name.String(), limit)
		}
		if pattern, err := scope.ParsePattern(of); err == nil && p.Sees(pattern.Tenant()) && strings.Contains(of, "*") {
			return c.cfg.Store.Audit(ctx, pattern.String(), limit)
		}
		view, err := c.visible(ctx, p, of)
		if err != nil {
			return nil, err
		}
		return c.cfg.Store.Audit(ctx, view.Record.Scope.String(), limit)
	}
	if err := p.May(access.Admin); err != nil {
		return nil, err
	}
	if !p.Sees(access.AllTenants) {
		return nil, fmt.Errorf("%w: this list covers all tenants, and you cannot see all of them", access.ErrDenied)
	}
	return c.cfg.Store.Audit(ctx, "", limit)
}

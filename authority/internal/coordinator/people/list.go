package people

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Limits of lists.
const (
	defaultLeases  = 1000
	defaultEffects = 100
	maxEffects     = 1000
)

// LeaseQuery selects leases. Zero fields select everything.
type LeaseQuery struct {
	Scope string
	Node  string
	Ended bool
	Limit int // 0: 1000; at most 10000
}

// LeaseRow is a lease with the liveness of its session. The claim of a
// person has no session, and is alive until it expires.
type LeaseRow struct {
	Lease     lease.Lease
	Alive     bool
	ExpiresIn time.Duration
}

// Leases lists leases with the liveness of their sessions.
func (c *Coordinator) Leases(ctx context.Context, p access.Person, q LeaseQuery) ([]LeaseRow, error) {
	s, err := listed(p, q.Scope, q.Node)
	if err != nil {
		return nil, err
	}
	found, err := c.leases(ctx, p, s, q)
	if err != nil {
		return nil, err
	}
	sessions, err := c.sessions(ctx)
	if err != nil {
		return nil, err
	}
	f := c.core.Facts(c.cfg.Engine.StoreNow())
	rows := make([]LeaseRow, 0, len(found))
	for _, l := range found {
		row := LeaseRow{Lease: l}
		if l.State != lease.Ended {
			of := f.Summarize(l, sessions[l.Session])
			row.Alive, row.ExpiresIn = of.Alive, of.ExpiresIn
		}
		rows = append(rows, row)
	}
	return rows, nil
}

// atMost limits the number of rows that a caller wants of a list of leases, requests or
// promises. 0 stands for the default.
func atMost(wanted int) int {
	if wanted <= 0 {
		return defaultLeases
	}
	return min(wanted, coordinator.MaxRows)
}

func (c *Coordinator) leases(ctx context.Context, p access.Person, s scope.Scope, q LeaseQuery) ([]lease.Lease, error) {
	limit := atMost(q.Limit)
	var out []lease.Lease
	for _, tenant := range tenantsOf(p, s) {
		got, err := c.cfg.Store.Leases(ctx, store.LeaseFilter{Tenant: tenant, Scope: s, Node: q.Node, Ended: q.Ended, Limit: limit})
		if err != nil {
			return nil, err
		}
		out = append(out, got...)
	}
	return out[:min(len(out), limit)], nil
}

func (c *Coordinator) sessions(ctx context.Context) (map[string]lease.Session, error) {
	all, err := c.cfg.Store.Sessions(ctx)
	if err != nil {
		return nil, err
	}
	out := make(map[string]lease.Session, len(all))
	for _, s := range all {
		out[s.ID] = s
	}
	return out, nil
}

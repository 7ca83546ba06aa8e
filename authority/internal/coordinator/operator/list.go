package operator

import (
	"cmp"
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// LeaseQuery selects leases. Zero fields select all that have not ended.
type LeaseQuery struct {
	Scope  string // a scope or a pattern
	Tenant string
	Node   string
	State  string
	Holder string // kind:id, or a kind
	Search string // text in scope, holder, node or id
	Ended  bool   // those that have ended too
	FromID string `json:"-"` // only this id and higher ones

	Page page.Request `json:"-"` // 1000 rows unless it names a limit; at most 10000
}

// toStoreFilter checks every field but State and Page.
func (q LeaseQuery) toStoreFilter(p access.Person) (store.LeaseFilter, error) {
	of, one, err := parseScopeSelection(p, q.Scope, q.Tenant)
	holder, errHolder := parseHolderFilter(q.Holder)
	if err == nil && q.Node != "" {
		err = input.CheckNode(q.Node)
	}
	f := store.LeaseFilter{Scope: one, Scopes: of, Node: q.Node, Holder: holder, Search: q.Search, FromID: q.FromID, Ended: q.Ended}
	return f, cmp.Or(err, errHolder, input.CheckOptionalName("q", q.Search))
}

// LeaseRow is a lease with the liveness of its session. The claim of an operator has no session,
// and is alive until it expires.
type LeaseRow struct {
	Lease     lease.Lease
	Alive     bool
	ExpiresIn time.Duration
}

// Leases returns a page of the leases that the user reads, newest first.
func (c *Coordinator) Leases(ctx context.Context, p access.Person, q LeaseQuery) (none page.Of[LeaseRow], _ error) {
	f, err := q.toStoreFilter(p)
	pg, errPage := c.parsePageRequest(page.Named("leases", q), q.Page)
	pg.asOf = time.Time{} // a lease keeps its place when it ends
	f.State, f.After, f.Limit = lease.State(q.State), pg.after, pg.storeLimit()
	if err := cmp.Or(err, input.CheckFilter("state", f.State, []lease.State{lease.Granted, lease.Live, lease.Draining, lease.Ended}), errPage); err != nil {
		return none, err
	}
	if f.State != "" {
		f.Ended = f.State == lease.Ended
	}
	rows, err := c.cfg.Store.Leases(ctx, f)
	if err != nil {
		return none, err
	}
	found, err := buildPage(pg, rows, f.Cursor, func() (int, error) { return c.cfg.Store.CountLeases(ctx, f) })
	if err != nil || len(rows) == 0 {
		return page.Of[LeaseRow]{Total: found.Total}, err
	}
	sessions, err := c.sessionsByID(ctx)
	if err != nil {
		return none, err
	}
	facts, view := c.core.Facts(c.cfg.Engine.StoreNow()), ViewOf(p)
	return page.Map(found, func(l lease.Lease) LeaseRow {
		row := LeaseRow{Lease: view.Lease(l)}
		if l.State != lease.Ended {
			of := facts.Summarize(l, sessions[l.Session])
			row.Alive, row.ExpiresIn = of.Alive, of.ExpiresIn
		}
		return row
	}), nil
}

func (c *Coordinator) sessionsByID(ctx context.Context) (map[string]lease.Session, error) {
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

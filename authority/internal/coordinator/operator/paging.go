package operator

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
)

// defaultPageSize is the size of a page of a stored list, when the caller names none.
const defaultPageSize = 1000

// bookmark is what the token of a stored list holds.
type bookmark struct {
	AsOf  time.Time    `json:"a,omitzero"` // the store's time at the first page
	After store.Cursor `json:"c"`
}

// paging is one page of a list that the store pages and counts.
type paging struct {
	list    page.List
	request page.Request
	asOf    time.Time
	after   *store.Cursor // nil: the first page
}

func (c *Coordinator) parsePageRequest(list page.List, r page.Request) (paging, error) {
	pg := paging{list: list, request: r.Within(defaultPageSize, coordinator.MaxRows), asOf: c.cfg.Engine.StoreNow()}
	mark, err := list.After[bookmark](r.Token)
	if mark != nil {
		pg.asOf, pg.after = mark.AsOf, &mark.After
	}
	return pg, err
}

// storeLimit is the limit for the store: one more row shows whether there is a next page.
func (pg paging) storeLimit() int { return pg.request.Limit + 1 }

// buildPage makes the page from the rows that the store returned.
func (pg paging) buildPage[T any](ctx context.Context, rows []T, cursor func(T) store.Cursor, count page.CountFunc) (page.Of[T], error) {
	found := page.FromRows(pg.list, rows, pg.request.Limit, 0, func(row T) bookmark { return bookmark{pg.asOf, cursor(row)} })
	return page.WithTotal(ctx, found, pg.request, count)
}

// readHistory reads the rows of a page of leases or requests. It limits the time of a search for a text, and
// of a page that a user waits for. A script that reads the history of a node gets all of it, however long that takes.
func readHistory[T any](ctx context.Context, q LeaseQuery, read func(context.Context) (T, error)) (T, error) {
	isLimited := q.Search != "" || q.Page.Count == page.CountBriefly
	if !isLimited {
		return read(ctx)
	}
	tooSlow := &page.SlowSearchError{Field: "q", Value: q.Search, Advice: "give the full name of one scope, such as acme/environment:prod"}
	return page.LimitSearch(ctx, tooSlow, read)
}

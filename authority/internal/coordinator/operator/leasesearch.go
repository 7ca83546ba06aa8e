package operator

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// leasesPerSearchStep is how many leases one query of a search reads. No index serves a search for a text.
const leasesPerSearchStep = 50_000

// ulidTimeLength is how many leading characters of a ULID encode its time.
const ulidTimeLength = 10

// leaseRows is what a read has found for one page.
type leaseRows struct {
	rows []lease.Lease
	// stoppedAt is set if a search stopped before the end of the history. It has read no id below this bound.
	stoppedAt string
}

func (c *Coordinator) readLeasePage(ctx context.Context, q LeaseQuery, f store.LeaseFilter, pg paging) (page.Of[lease.Lease], error) {
	found, err := readHistory(ctx, q, func(ctx context.Context) (leaseRows, error) { return c.readLeases(ctx, f, q.SearchBudget) })
	if err != nil {
		return page.Of[lease.Lease]{}, err
	}
	if found.stoppedAt != "" {
		next := pg.list.Token(bookmark{After: store.Cursor{ID: found.stoppedAt}})
		return page.Of[lease.Lease]{Rows: found.rows, Next: next, Total: len(found.rows), IsPartial: true}, nil
	}
	return pg.buildPage(ctx, found.rows, f.Cursor, func(ctx context.Context, most int) (int, error) {
		f.MaxCount = most
		return c.cfg.Store.CountLeases(ctx, f)
	})
}

// readLeases reads the rows of one page. The history of one scope and of a period has an index, so it needs no steps.
func (c *Coordinator) readLeases(ctx context.Context, f store.LeaseFilter, budget time.Duration) (leaseRows, error) {
	hasIndex := !f.Ended || !f.Scope.IsZero() || !f.AliveAfter.IsZero()
	if budget == 0 || f.Search == "" || hasIndex {
		rows, err := c.cfg.Store.Leases(ctx, f)
		return leaseRows{rows: rows}, err
	}
	timer, cancel := context.WithTimeout(ctx, budget)
	defer cancel()
	return searchInSteps(ctx, c.cfg.Store, f, leasesPerSearchStep, timer.Done())
}

// searchInSteps searches the history from the newest lease on, until it has f.Limit rows or stop is closed. It
// finishes each step that it begins, and at least one, so that a search which is continued always gets further.
func searchInSteps(ctx context.Context, s store.Store, f store.LeaseFilter, step int, stop <-chan struct{}) (found leaseRows, _ error) {
	before := ""
	if f.After != nil {
		before = f.After.ID
	}
	for {
		oldest, err := s.LeaseIDBefore(ctx, before, step)
		if err != nil {
			return found, fmt.Errorf("find the next leases to search: %w", err)
		}
		// The caller sees the bound in its token, and the lease may be another tenant's. So use only its time.
		bound := oldest[:min(len(oldest), ulidTimeLength)]
		f.FromID = bound
		rows, err := s.Leases(ctx, f)
		if err != nil {
			return found, fmt.Errorf("search leases: %w", err)
		}
		found.rows = append(found.rows, rows...)
		f.Limit -= len(rows)
		if bound == "" || f.Limit == 0 {
			return found, nil
		}
		select {
		case <-stop:
			found.stoppedAt = bound
			return found, nil
		default:
		}
		before = bound
		f.After = &store.Cursor{ID: bound}
	}
}

package memory

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

func (s *Store) LeasesEndedIn(ctx context.Context, from, until time.Time, limit int) ([]lease.Lease, error) {
	return s.runRead(ctx, "LeasesEndedIn", func(db *Database) []lease.Lease {
		ended := db.leases.scan(func(l *lease.Lease) bool {
			return !isHeld(l) && !l.EndedAt.Before(from) && l.EndedAt.Before(until)
		})
		slices.SortStableFunc(ended, func(a, b *lease.Lease) int { return a.EndedAt.Compare(b.EndedAt) })
		return db.leases.cloneRows(firstN(ended, limit))
	})
}

func (s *Store) TrendCursor(ctx context.Context) (string, error) {
	return s.runRead(ctx, "TrendCursor", func(db *Database) string { return db.trendCursor })
}

func (s *Store) AddTrendSums(ctx context.Context, old, next string, sums []store.TrendSum) (isAdded bool, _ error) {
	err := s.runWrite(ctx, "AddTrendSums", func(c *call) error {
		isAdded = c.trendCursor == old
		if !isAdded {
			return nil
		}
		c.trendCursor = next
		for _, sum := range sums {
			c.trendSums[sum.TrendKey] = c.trendSums[sum.TrendKey].Plus(sum.TrendFigures)
		}
		return nil
	})
	return zeroOnError(isAdded, err)
}

func (s *Store) ResetTrends(ctx context.Context, old string) error {
	return s.runWrite(ctx, "ResetTrends", func(c *call) error {
		if c.trendCursor == old {
			c.trendCursor = ""
			clear(c.trendSums)
		}
		return nil
	})
}

func (s *Store) TrendSums(ctx context.Context, q store.TrendQuery) (sums []store.TrendSum, cursor string, _ error) {
	groups, err := s.runRead(ctx, "TrendSums", func(db *Database) map[store.TrendKey]store.TrendFigures {
		cursor = db.trendCursor
		return db.groupTrendSums(q)
	})
	for key, figures := range groups {
		sums = append(sums, store.TrendSum{TrendKey: key, TrendFigures: figures})
	}
	return sums, cursor, err
}

func (r *records) groupTrendSums(q store.TrendQuery) map[store.TrendKey]store.TrendFigures {
	groups := map[store.TrendKey]store.TrendFigures{}
	for key, figures := range r.trendSums {
		if key.Width != q.Width || key.Start < q.From || !q.Scopes.Selects(key.Scope) {
			continue
		}
		group := store.TrendKey{Start: key.Start}
		if q.ByScope {
			group = store.TrendKey{Scope: key.Scope}
		}
		groups[group] = groups[group].Plus(figures)
	}
	return groups
}

func (s *Store) PruneTrendSums(ctx context.Context, width, before int64, limit int) error {
	return s.runWrite(ctx, "PruneTrendSums", func(c *call) error {
		for key := range c.trendSums {
			if limit > 0 && key.Width == width && key.Start < before {
				delete(c.trendSums, key)
				limit--
			}
		}
		return nil
	})
}

package trends

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
)

// The bounds of the history that Read counts by itself.
const (
	maxUnsummed     = time.Hour
	maxCatchUpReads = 500 // instead, with Query.CatchUp
)

// Period is the time that a chart covers. Its last bucket is the present hour or day, in UTC.
type Period string

// The periods.
const (
	Day   Period = "day"   // 24 hours
	Week  Period = "week"  // 7 days
	Month Period = "month" // 30 days
)

func (p Period) toSeries(now time.Time) series {
	width, buckets := day, time.Duration(30)
	switch p {
	case Day:
		width, buckets = time.Hour, 24
	case Week:
		buckets = 7
	case Month:
	}
	return series{width: width, from: now.Truncate(width).Add(-(buckets - 1) * width)}
}

// Query selects figures.
type Query struct {
	Scopes  store.Selection
	Period  Period
	ByScope bool // fill Report.Scopes, and not Report.Buckets
	// CatchUp counts up to 500,000 leases that the sums lack, and not 1,000. That can take seconds.
	CatchUp bool
}

// Bucket is the figures of an hour or a day.
type Bucket struct {
	Start time.Time
	store.TrendFigures
}

// Report is the figures of a period.
type Report struct {
	From, Until time.Time
	// CompleteUntil is before Until while the sums are behind. Later figures may be too low.
	CompleteUntil time.Time
	Buckets       []Bucket // all of the period, the oldest first
	Scopes        map[string]store.TrendFigures
}

// Read returns the figures of a period that ends now.
func (h History) Read(ctx context.Context, now time.Time, q Query) (Report, error) {
	now = now.UTC().Truncate(time.Microsecond)
	s := q.Period.toSeries(now)
	sums, text, err := h.Store.TrendSums(ctx, store.TrendQuery{Width: int64(s.width.Seconds()), From: s.from.Unix(), Scopes: q.Scopes, ByScope: q.ByScope})
	if err != nil {
		return Report{}, fmt.Errorf("read the trends: %w", err)
	}
	c, err := h.loadCursor(ctx, text, now)
	if err != nil {
		return Report{}, err
	}
	recent := newTally(s)
	err = h.addUnsummed(ctx, now, q, &c, recent)
	if err != nil {
		return Report{}, err
	}
	for _, sum := range recent.listSums() {
		if q.Scopes.Selects(sum.Scope) {
			sums = append(sums, sum)
		}
	}
	report := Report{From: s.from, Until: now, CompleteUntil: clock.PickEarlier(c.Until, now).UTC()}
	if q.ByScope {
		report.Scopes = groupByScope(sums)
	} else {
		report.Buckets = groupByBucket(sums, s, now)
	}
	return report, nil
}

// countAllowedReads returns how often Read may read ended leases, if the sums are this far behind.
func (q Query) countAllowedReads(behind time.Duration) int {
	switch {
	case q.CatchUp:
		return maxCatchUpReads
	case behind < maxUnsummed:
		return 1
	}
	return 0
}

// addUnsummed counts what has ended since c, and what has not ended.
func (h History) addUnsummed(ctx context.Context, now time.Time, q Query, c *cursor, t *tally) error {
	for range q.countAllowedReads(now.Sub(c.Until)) {
		if !c.Until.Before(now) {
			break
		}
		err := h.advanceCursor(ctx, c, limitToOneDay(c.Until, now, now), t)
		if err != nil {
			return err
		}
	}
	held, err := h.Store.Leases(ctx, store.LeaseFilter{Scopes: q.Scopes, Limit: noLimit})
	if err != nil {
		return fmt.Errorf("list held leases: %w", err)
	}
	for _, l := range held {
		t.addLease(l, now)
	}
	closed, err := h.Store.ClosedAfter(ctx, q.Scopes, scope.ID{}, noLimit)
	if err != nil {
		return fmt.Errorf("list blocked scopes: %w", err)
	}
	for _, rec := range closed {
		name := rec.Scope.String()
		if since, isBlocked := c.BlockedSince[name]; isBlocked {
			t.addBlock(name, since, clock.PickEarlier(c.Until, now))
		}
	}
	return nil
}

func groupByScope(sums []store.TrendSum) map[string]store.TrendFigures {
	byScope := map[string]store.TrendFigures{}
	for _, sum := range sums {
		byScope[sum.Scope] = byScope[sum.Scope].Plus(sum.TrendFigures)
	}
	return byScope
}

func groupByBucket(sums []store.TrendSum, s series, now time.Time) (buckets []Bucket) {
	byStart := map[int64]store.TrendFigures{}
	for _, sum := range sums {
		byStart[sum.Start] = byStart[sum.Start].Plus(sum.TrendFigures)
	}
	for start := s.from; !start.After(now); start = start.Add(s.width) {
		buckets = append(buckets, Bucket{Start: start, TrendFigures: byStart[start.Unix()]})
	}
	return buckets
}

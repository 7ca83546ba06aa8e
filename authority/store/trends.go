package store

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// TrendFigures say how scopes were used during some time.
type TrendFigures struct {
	Grants        int64 // to jobs
	Waits         int64 // the grants that followed a wait
	WaitedMillis  int64
	HeldMillis    int64
	BlockedMillis int64
	FailedResets  int64
	FailedJobs    int64 // the grants whose job has reported a failure, and was not cancelled
}

// Plus returns the sum of two figures.
func (f TrendFigures) Plus(more TrendFigures) TrendFigures {
	f.Grants += more.Grants
	f.Waits += more.Waits
	f.WaitedMillis += more.WaitedMillis
	f.HeldMillis += more.HeldMillis
	f.BlockedMillis += more.BlockedMillis
	f.FailedResets += more.FailedResets
	f.FailedJobs += more.FailedJobs
	return f
}

// TrendKey names the figures of one scope in one hour or day.
type TrendKey struct {
	Width int64 // of the bucket, in seconds
	Start int64 // in seconds since 1970
	Scope string
}

// TrendSum is a row of sums.
type TrendSum struct {
	TrendKey
	TrendFigures
}

// TrendQuery selects the sums of one width, from a start on.
type TrendQuery struct {
	Width, From int64
	Scopes      Selection
	// ByScope asks for one row for each scope, without Start. Otherwise there is one for each Start, without Scope.
	ByScope bool
}

// Trends keeps the sums that the charts show. No rule reads them.
//
// The cursor says how much of the history the sums contain. A store does not read it. It is empty at first.
type Trends interface {
	// LeasesEndedIn lists the first leases with from <= EndedAt < until, by EndedAt. A store need only set Scope,
	// Holder.Kind, Purpose, Node, AcquiredAt, EndedAt, EndReason and Marks.
	LeasesEndedIn(ctx context.Context, from, until time.Time, limit int) ([]lease.Lease, error)
	// TrendCursor returns the cursor.
	TrendCursor(ctx context.Context) (string, error)
	// AddTrendSums adds to the sums and replaces the cursor, in one transaction. It changes nothing and
	// returns false if the cursor is no longer old. The keys of the sums must differ.
	AddTrendSums(ctx context.Context, old, next string, sums []TrendSum) (bool, error)
	// ResetTrends deletes all sums and empties the cursor, in one transaction, if the cursor is still old.
	ResetTrends(ctx context.Context, old string) error
	// TrendSums returns sums in no order, and the cursor of the same snapshot.
	TrendSums(ctx context.Context, q TrendQuery) (sums []TrendSum, cursor string, err error)
	// PruneTrendSums deletes at most limit rows of a width that start before a time.
	PruneTrendSums(ctx context.Context, width, before int64, limit int) error
}

package store

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// DataLosses keeps whose reports are missing since the last data loss (DESIGN 5.9). Every store of this
// module implements it, and returns the same value in Standing. Without it, a scope that the store has
// never granted waits for no node.
type DataLosses interface {
	// ReadDataLoss returns nil if the store has never lost data.
	ReadDataLoss(ctx context.Context) (*lease.DataLoss, error)
	// UpdateDataLoss replaces the value. It changes nothing unless d.At is the time of the last data loss.
	UpdateDataLoss(ctx context.Context, d lease.DataLoss) error
}

// NewDataLoss returns the data loss that inc declares. st has the one before it. earlier is the result of
// EarliestOpenLoss. The nodes that an earlier one waits for may have been silent for any time, so this one
// then excuses none.
func NewDataLoss(inc Incarnation, st Standing, earlier time.Time) *lease.DataLoss {
	d := &lease.DataLoss{At: st.Now.UTC().Truncate(time.Microsecond), AllTenants: true}
	d.NeedsOperator = inc.NeedsOperator || st.DataLoss.IsManual()
	if earlier.IsZero() {
		d.StoredUntil = inc.StoredUntil
	}
	return d
}

// EarliestOpenLoss returns the time of the earliest data loss that still waits for a report, or zero.
// openCut is the result of Loaded.OpenCut.
func EarliestOpenLoss(last *lease.DataLoss, openCut time.Time) time.Time {
	if last.IsOpen() && (openCut.IsZero() || last.At.Before(openCut)) {
		return last.At
	}
	return openCut
}

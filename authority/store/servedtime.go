package store

import (
	"context"
	"time"
)

// ServedTime keeps, across restarts, for how long replicas have served without hearing from a
// session (DESIGN 4.2). Every store of this module implements it. Without it, each start begins the
// expiry pause anew.
type ServedTime interface {
	// ReadServedTime returns the saved text, and at most limit sessions that have expired by the
	// store's clock and are open or have a lease. Those with a lease come first.
	ReadServedTime(ctx context.Context, limit int) (ServedTimeRecords, error)
	// SaveServedTime replaces the text. The last writer wins.
	SaveServedTime(ctx context.Context, text string) error
}

// ServedTimeRecords is the result of ReadServedTime.
type ServedTimeRecords struct {
	Text     string               // empty before the first SaveServedTime
	Timeline string               // changes with a failover, and not with a restart
	Expired  map[string]time.Time // ExpiresAt, by session id
}

package store

import (
	"context"
	"time"
)

// Webhooks keeps, for each webhook, a cursor in the audit log. No method takes a lock
// that Transact needs, except the one writer of an embedded store.
type Webhooks interface {
	// ReadWebhookCursor returns the cursor with this name. It creates a missing one at the end of
	// the audit log.
	ReadWebhookCursor(ctx context.Context, name string) (WebhookCursor, error)
	// SwapWebhookCursor stores c with the next version, and reports whether it did. It stores
	// nothing unless the stored version is c.Version. It also stores nothing if the cursor moves and
	// the log has no line with c.Through and c.ThroughAt: a failover has lost that line, and its
	// number will be used again.
	SwapWebhookCursor(ctx context.Context, c WebhookCursor) (bool, error)
}

// WebhookCursor says how far one webhook has read the audit log.
type WebhookCursor struct {
	Name    string
	Version int64
	Through int64  // the last Seq that needs no more work
	State   string // a store does not parse it; empty in a new cursor

	ThroughAt time.Time // the time of the line Through (SwapWebhookCursor only)
	Now       time.Time // the store's clock (ReadWebhookCursor only)
}

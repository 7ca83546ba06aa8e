package audit

import (
	"context"
	"errors"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// Limits of a search.
const (
	// MaxTotal is where counting stops. A total of MaxTotal means at least so many.
	MaxTotal = 100_000
	// SearchTimeout ends a search that reads too many lines which do not match.
	SearchTimeout = 10 * time.Second
)

// ErrTooSlow is returned by a search that has not ended within SearchTimeout.
var ErrTooSlow = errors.New("the search of the audit log took too long")

// Search returns at most limit lines from behind after on, newest first, and how many match in all.
func (l *Log) Search(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, int, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, SearchTimeout, ErrTooSlow)
	defer cancel()
	lines, total, err := l.findAndCount(ctx, f, after, limit)
	if err != nil && errors.Is(context.Cause(ctx), ErrTooSlow) {
		err = ErrTooSlow
	}
	return lines, total, err
}

func (l *Log) findAndCount(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, int, error) {
	if f.On == nil && !f.OfPeople() { // no index has only these lines
		release, err := acquireSlot(ctx, l.reads)
		if err != nil {
			return nil, 0, err
		}
		defer release()
	}
	lines, err := l.cfg.Store.FindAudit(ctx, f, after, limit)
	if err != nil || (after == nil && len(lines) < limit) {
		return lines, len(lines), err
	}
	total, err := l.cfg.Store.CountAudit(ctx, f, MaxTotal)
	return lines, max(total, len(lines)), err
}

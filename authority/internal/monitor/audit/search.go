package audit

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
)

// Search returns at most limit lines from behind after on, newest first.
func (l *Log) Search(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	release, err := l.admitSearch(ctx, f)
	if err != nil {
		return nil, err
	}
	defer release()
	return l.cfg.Store.FindAudit(ctx, f, after, limit)
}

// Count counts the lines that match, up to most.
func (l *Log) Count(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	release, err := l.admitSearch(ctx, f)
	if err != nil {
		return 0, err
	}
	defer release()
	return l.cfg.Store.CountAudit(ctx, f, most)
}

// admitSearch waits for a slot, unless an index has only the lines of f.
func (l *Log) admitSearch(ctx context.Context, f store.AuditFilter) (release func(), _ error) {
	if f.On != nil || f.IsOfOperators() {
		return func() {}, nil
	}
	return acquireSlot(ctx, l.reads)
}

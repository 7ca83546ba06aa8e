package memory

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

var _ store.ServedTime = (*Store)(nil)

// ReadServedTime implements store.ServedTime.
func (s *Store) ReadServedTime(ctx context.Context, limit int) (store.ServedTimeRecords, error) {
	return runRead(ctx, s, "ReadServedTime", func(db *Database) store.ServedTimeRecords {
		holds := map[string]bool{}
		for _, l := range db.leases.scan(func(l *lease.Lease) bool { return l.State != lease.Ended }) {
			holds[l.Session] = true
		}
		now := db.now()
		expired := slices.Concat(
			db.sessions.scan(func(s *lease.Session) bool { return !s.ExpiresAt.After(now) && holds[s.ID] }),
			db.sessions.scan(func(s *lease.Session) bool { return !s.ExpiresAt.After(now) && !holds[s.ID] && isOpen(s) }))
		r := store.ServedTimeRecords{Text: db.authority.servedTime, Timeline: db.identity.Timeline, Expired: map[string]time.Time{}}
		for _, s := range expired[:min(limit, len(expired))] {
			r.Expired[s.ID] = s.ExpiresAt
		}
		return r
	})
}

// SaveServedTime implements store.ServedTime.
func (s *Store) SaveServedTime(ctx context.Context, text string) error {
	return s.runWrite(ctx, "SaveServedTime", func(c *call) error {
		c.authority.servedTime = text
		return nil
	})
}

package memory

import (
	"bytes"
	"context"
	"math"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

func (s *Store) AuditLines(ctx context.Context, after, through int64, limit int) ([]store.AuditLine, error) {
	return s.runRead(ctx, "AuditLines", func(db *Database) []store.AuditLine {
		from := db.audit.countUpTo(after)
		return append([]store.AuditLine(nil), firstN(db.audit.lines[from:max(from, db.audit.countUpTo(through))], limit)...)
	})
}

// SettledAudit implements store.Store. A line gets its number at the commit.
func (s *Store) SettledAudit(ctx context.Context, after int64, limit int) ([]store.AuditLine, error) {
	return s.AuditLines(ctx, after, math.MaxInt64, limit)
}

func (s *Store) AuditHead(ctx context.Context) (store.AuditLink, error) {
	return s.runRead(ctx, "AuditHead", func(db *Database) store.AuditLink { return db.audit.lastLink() })
}

func (s *Store) AuditLinks(ctx context.Context, after int64, limit int) ([]store.AuditLink, error) {
	return s.runRead(ctx, "AuditLinks", func(db *Database) (out []store.AuditLink) {
		for _, l := range db.audit.links {
			if l.Number > after && len(out) < limit {
				out = append(out, cloneLink(l))
			}
		}
		return out
	})
}

func (s *Store) AppendAuditLink(ctx context.Context, l store.AuditLink, previous []byte) (bool, error) {
	var follows bool
	err := s.runWrite(ctx, "AppendAuditLink", func(c *call) error {
		head := c.audit.lastLink()
		covers := l.Through == head.Through || c.audit.countUpTo(l.Through) > c.audit.countUpTo(l.Through-1)
		follows = covers && bytes.Equal(head.Hash, previous) && (head.Number == 0 || head.Number == l.Number-1)
		if follows {
			c.audit.links = append(c.audit.links, cloneLink(l))
		}
		return nil
	})
	return zeroOnError(follows, err)
}

func (s *Store) PruneAuditLinks(ctx context.Context, before time.Time, limit int) (int, error) {
	var n int
	err := s.runWrite(ctx, "PruneAuditLinks", func(c *call) error {
		links, lines := c.audit.links, c.audit.lines
		for n < min(limit, len(links)-1) && links[n].Newest < before.Unix() && (len(lines) == 0 || links[n].Through < lines[0].Seq) {
			n++
		}
		c.audit.links = links[n:]
		return nil
	})
	return zeroOnError(n, err)
}

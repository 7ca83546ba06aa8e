package memory

import (
	"bytes"
	"cmp"
	"context"
	"math"
	"slices"
	"sort"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
)

// auditLog holds the lines and their links, both in order.
type auditLog struct {
	lines []store.AuditLine
	links []store.AuditLink
	last  int64 // the highest Seq so far
}

func (l *auditLog) add(lines ...lease.Audit) {
	for _, a := range lines {
		l.last++
		l.lines = append(l.lines, store.AuditLine{Seq: l.last, Audit: a})
	}
}

func (l *auditLog) clone() auditLog {
	return auditLog{lines: slices.Clone(l.lines), links: slices.Clone(l.links), last: l.last}
}

func (l *auditLog) prune(until time.Time, limit int) {
	l.lines = slices.DeleteFunc(l.lines, func(a store.AuditLine) bool {
		if limit == 0 || !a.At.Before(until) {
			return false
		}
		limit--
		return true
	})
}

func (l *auditLog) lastLink() store.AuditLink {
	if len(l.links) == 0 {
		return store.AuditLink{}
	}
	return cloneLink(l.links[len(l.links)-1])
}

func (l *auditLog) find(match func(store.AuditLine) bool) []store.AuditLine {
	var out []store.AuditLine
	for _, line := range l.lines {
		if match(line) {
			out = append(out, line)
		}
	}
	return out
}

func (l *auditLog) countUpTo(seq int64) int {
	return sort.Search(len(l.lines), func(i int) bool { return l.lines[i].Seq > seq })
}

func cloneLink(l store.AuditLink) store.AuditLink {
	l.Body, l.Hash = slices.Clone(l.Body), slices.Clone(l.Hash)
	return l
}

// Audit implements store.Store, newest first.
func (s *Store) Audit(ctx context.Context, of string, limit int) ([]lease.Audit, error) {
	return runRead(ctx, s, "Audit", func(db *Database) (out []lease.Audit) {
		for _, line := range slices.Backward(db.audit.lines) {
			if line.Scope == of && len(out) < limit {
				out = append(out, line.Audit)
			}
		}
		return out
	})
}

// FindAudit implements store.Store.
func (s *Store) FindAudit(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	compare := func(a, b store.AuditKey) int {
		if f.BySeq() {
			return cmp.Compare(b.Seq, a.Seq)
		}
		return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.Seq, a.Seq))
	}
	return runRead(ctx, s, "FindAudit", func(db *Database) []store.AuditLine {
		out := db.audit.find(func(l store.AuditLine) bool {
			return f.Matches(l.Audit) && (after == nil || compare(*after, l.Key()) < 0)
		})
		slices.SortFunc(out, func(a, b store.AuditLine) int { return compare(a.Key(), b.Key()) })
		return firstN(out, limit)
	})
}

// CountAudit implements store.Store.
func (s *Store) CountAudit(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	return runRead(ctx, s, "CountAudit", func(db *Database) int {
		return min(len(db.audit.find(func(l store.AuditLine) bool { return f.Matches(l.Audit) })), most)
	})
}

// AuditLines implements store.Store.
func (s *Store) AuditLines(ctx context.Context, after, through int64, limit int) ([]store.AuditLine, error) {
	return runRead(ctx, s, "AuditLines", func(db *Database) []store.AuditLine {
		from := db.audit.countUpTo(after)
		return append([]store.AuditLine(nil), firstN(db.audit.lines[from:max(from, db.audit.countUpTo(through))], limit)...)
	})
}

// SettledAudit implements store.Store. A line gets its number at the commit.
func (s *Store) SettledAudit(ctx context.Context, after int64, limit int) ([]store.AuditLine, error) {
	return s.AuditLines(ctx, after, math.MaxInt64, limit)
}

// AuditHead implements store.Store.
func (s *Store) AuditHead(ctx context.Context) (store.AuditLink, error) {
	return runRead(ctx, s, "AuditHead", func(db *Database) store.AuditLink { return db.audit.lastLink() })
}

// AuditLinks implements store.Store.
func (s *Store) AuditLinks(ctx context.Context, after int64, limit int) ([]store.AuditLink, error) {
	return runRead(ctx, s, "AuditLinks", func(db *Database) (out []store.AuditLink) {
		for _, l := range db.audit.links {
			if l.Number > after && len(out) < limit {
				out = append(out, cloneLink(l))
			}
		}
		return out
	})
}

// AppendAuditLink implements store.Store.
func (s *Store) AppendAuditLink(ctx context.Context, l store.AuditLink, previous []byte) (bool, error) {
	var follows bool
	err := s.runWrite(ctx, "AppendAuditLink", func(c *call) error {
		head := c.audit.lastLink()
		covers := l.Through == head.Through || c.audit.countUpTo(l.Through) > c.audit.countUpTo(l.Through-1)
		if follows = covers && bytes.Equal(head.Hash, previous) && (head.Number == 0 || head.Number == l.Number-1); follows {
			c.audit.links = append(c.audit.links, cloneLink(l))
		}
		return nil
	})
	return zeroOnError(follows, err)
}

// PruneAuditLinks implements store.Store.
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

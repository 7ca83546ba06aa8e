package memory

import (
	"context"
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
	return s.runRead(ctx, "Audit", func(db *Database) (out []lease.Audit) {
		for _, line := range slices.Backward(db.audit.lines) {
			if line.Scope == of && len(out) < limit {
				out = append(out, line.Audit)
			}
		}
		return out
	})
}

func (s *Store) FindAudit(ctx context.Context, f store.AuditFilter, after *store.AuditKey, limit int) ([]store.AuditLine, error) {
	return s.runRead(ctx, "FindAudit", func(db *Database) []store.AuditLine {
		out := db.audit.find(func(l store.AuditLine) bool {
			return f.Matches(l.Audit) && (after == nil || f.Compare(*after, l.Key()) < 0)
		})
		slices.SortFunc(out, func(a, b store.AuditLine) int { return f.Compare(a.Key(), b.Key()) })
		return firstN(out, limit)
	})
}

func (s *Store) CountAudit(ctx context.Context, f store.AuditFilter, most int) (int, error) {
	return s.runRead(ctx, "CountAudit", func(db *Database) int {
		return min(len(db.audit.find(func(l store.AuditLine) bool { return f.Matches(l.Audit) })), most)
	})
}

package sqlite

import (
	"context"
	"math"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

func (s *Store) AuditLines(ctx context.Context, after, through int64, limit int) ([]store.AuditLine, error) {
	return queryRows(ctx, s.read, sqlread.ScanAuditLine, `SELECT `+lineColumns+` FROM audit WHERE seq > ? AND seq <= ? ORDER BY seq LIMIT ?`, after, through, limit)
}

// SettledAudit implements store.Store. The one writer commits its numbers in order.
func (s *Store) SettledAudit(ctx context.Context, after int64, limit int) ([]store.AuditLine, error) {
	return s.AuditLines(ctx, after, math.MaxInt64, limit)
}

func (s *Store) AuditHead(ctx context.Context) (store.AuditLink, error) {
	return sqlread.FirstOrZero(queryRows(ctx, s.read, sqlread.ScanLink, `SELECT `+sqlread.LinkColumns+` FROM audit_link ORDER BY number DESC LIMIT 1`))
}

func (s *Store) AuditLinks(ctx context.Context, after int64, limit int) ([]store.AuditLink, error) {
	return queryRows(ctx, s.read, sqlread.ScanLink, `SELECT `+sqlread.LinkColumns+` FROM audit_link WHERE number > ? ORDER BY number LIMIT ?`, after, limit)
}

func (s *Store) AppendAuditLink(ctx context.Context, l store.AuditLink, previous []byte) (bool, error) {
	n, err := s.execWrite(ctx, `INSERT INTO audit_link (`+sqlread.LinkColumns+`) SELECT ?1, ?2, ?3, ?4, ?5
		WHERE coalesce((SELECT number = ?1 - 1 AND hash = coalesce(?6, x'') FROM audit_link ORDER BY number DESC LIMIT 1), ?7)
		AND (EXISTS (SELECT 1 FROM audit WHERE seq = ?2) OR ?2 = (SELECT through FROM audit_link WHERE number = ?1 - 1))`,
		l.Number, l.Through, l.Newest, l.Body, l.Hash, previous, len(previous) == 0)
	return n == 1, err
}

func (s *Store) PruneAuditLinks(ctx context.Context, before time.Time, limit int) (int, error) {
	return s.execWrite(ctx, `DELETE FROM audit_link WHERE number IN (SELECT number FROM audit_link ORDER BY number LIMIT ?2)
		AND newest < ?1 AND number < (SELECT max(number) FROM audit_link)
		AND coalesce(through < (SELECT min(seq) FROM audit), true)`, before.Unix(), limit)
}

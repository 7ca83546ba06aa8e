package postgres

import (
	"context"
	"math"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
)

// How SettledAudit waits for the transactions that write lines.
const (
	writersPause = `SELECT pg_sleep(0.005)`
	writersPolls = 40
)

// auditWriters lists the transactions that may have drawn a number of the audit log. An INSERT
// locks its table before it draws the number, and keeps the lock until its commit is visible
// (https://www.postgresql.org/docs/current/explicit-locking.html). The sequence caches no
// numbers, so later transactions draw higher ones.
const auditWriters = `SELECT virtualtransaction FROM pg_locks WHERE locktype = 'relation' AND mode = 'RowExclusiveLock' AND granted
	AND relation = 'audit'::regclass AND database = (SELECT oid FROM pg_database WHERE datname = current_database())`

func (s *Store) AuditLines(ctx context.Context, after, through int64, limit int) ([]store.AuditLine, error) {
	return queryRows(ctx, s.views, sqlread.ScanAuditLine, `SELECT `+lineColumns()+` FROM audit WHERE seq > $1 AND seq <= $2 ORDER BY seq LIMIT $3`, after, through, limit)
}

// SettledAudit implements store.Store. Transactions commit their numbers out of order, and one
// that rolls back leaves a gap for ever. A gap is final once the writers of that moment have ended.
func (s *Store) SettledAudit(ctx context.Context, after int64, limit int) ([]store.AuditLine, error) {
	lines, err := s.AuditLines(ctx, after, math.MaxInt64, limit)
	gapless := 0
	for gapless < len(lines) && lines[gapless].Seq == after+int64(gapless)+1 {
		gapless++
	}
	if err != nil || gapless == len(lines) {
		return lines, err
	}
	if ended, err := s.awaitAuditWriters(ctx); err != nil || !ended {
		return lines[:gapless], err
	}
	return s.AuditLines(ctx, after, lines[len(lines)-1].Seq, limit)
}

// awaitAuditWriters waits a short time for the transactions that write lines now, and reports
// whether all of them have ended.
func (s *Store) awaitAuditWriters(ctx context.Context) (bool, error) {
	writers, err := queryRows(ctx, s.pool, sqlread.ScanValue[string], auditWriters)
	for polls := 0; err == nil && len(writers) > 0 && polls < writersPolls; polls++ {
		if _, err := s.pool.Exec(ctx, writersPause); err != nil {
			return false, translateError(err)
		}
		writers, err = queryRows(ctx, s.pool, sqlread.ScanValue[string], auditWriters+` AND virtualtransaction = ANY($1::text[])`, writers)
	}
	return err == nil && len(writers) == 0, err
}

func (s *Store) AuditHead(ctx context.Context) (store.AuditLink, error) {
	return sqlread.FirstOrZero(queryRows(ctx, s.views, sqlread.ScanLink, `SELECT `+sqlread.LinkColumns+` FROM audit_link ORDER BY number DESC LIMIT 1`))
}

func (s *Store) AuditLinks(ctx context.Context, after int64, limit int) ([]store.AuditLink, error) {
	return queryRows(ctx, s.views, sqlread.ScanLink, `SELECT `+sqlread.LinkColumns+` FROM audit_link WHERE number > $1 ORDER BY number LIMIT $2`, after, limit)
}

// AppendAuditLink implements store.Store. It is one statement, so a paused replica
// holds no lock. Of two replicas with the same number, the primary key admits one.
func (s *Store) AppendAuditLink(ctx context.Context, l store.AuditLink, previous []byte) (bool, error) {
	tag, err := s.pool.Exec(ctx, `INSERT INTO audit_link (`+sqlread.LinkColumns+`) SELECT $1::bigint, $2::bigint, $3, $4, $5
		WHERE coalesce((SELECT number = $1::bigint - 1 AND hash = $6 FROM audit_link ORDER BY number DESC LIMIT 1), length($6) = 0)
		AND (EXISTS (SELECT 1 FROM audit WHERE seq = $2) OR $2 = (SELECT through FROM audit_link WHERE number = $1::bigint - 1))
		ON CONFLICT DO NOTHING`, l.Number, l.Through, l.Newest, l.Body, l.Hash, append([]byte{}, previous...))
	return tag.RowsAffected() == 1, translateError(err)
}

func (s *Store) PruneAuditLinks(ctx context.Context, before time.Time, limit int) (int, error) {
	tag, err := s.pool.Exec(ctx, `DELETE FROM audit_link WHERE number = ANY(ARRAY(SELECT number FROM audit_link ORDER BY number LIMIT $2))
		AND newest < $1 AND number < (SELECT max(number) FROM audit_link)
		AND coalesce(through < (SELECT min(seq) FROM audit), true)`, before.Unix(), limit)
	return int(tag.RowsAffected()), translateError(err)
}

package postgres

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// transientNodes begins the statement that deletes such nodes. The row lock makes it see a visit or a
// decision that came meanwhile.
const transientNodes = `DELETE FROM node WHERE name = ANY(ARRAY(SELECT n.name FROM node n WHERE n.one_job AND n.state = 'admitted' AND n.changed_at IS NULL
	AND NOT EXISTS (SELECT 1 FROM session s WHERE s.node = split_part(n.name, '@', 1) AND s.ended = '') AND `

// goneMachines deletes the nodes of store.Retention.Machines. Its arguments are Now, Machines, Decided and
// the number of rows. It locks them as transientNodes does.
const goneMachines = `DELETE FROM node WHERE name = ANY(ARRAY(SELECT n.name FROM node n
	WHERE n.state <> 'revoked' AND n.expires_at < LEAST(now(), $1) AND n.seen_at < LEAST(now(), $1) - $2::interval
	AND (n.changed_at IS NULL OR $3::interval <> interval '0' AND n.changed_at + greatest($3::interval, n.expires_at - n.issued_at) < LEAST(now(), $1))
	AND NOT EXISTS (SELECT 1 FROM session s WHERE s.node = split_part(n.name, '@', 1) AND s.ended = '')
	AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.node = split_part(n.name, '@', 1) AND l.unsettled)
	AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.node = split_part(n.name, '@', 1) AND l.state <> 'ended')
	AND NOT EXISTS (SELECT 1 FROM session s WHERE s.node = split_part(n.name, '@', 1) AND (n.state <> 'admitted' OR n.reported_at IS NOT NULL))
	LIMIT $4 FOR UPDATE OF n SKIP LOCKED))`

// Prune implements store.Store. It keeps a session while a waiter or a lease that has not ended
// refers to it. The queries call now(), because a volatile function such as clock_timestamp()
// cannot bound the scan of an index (PostgreSQL manual, 38.7).
func (s *Store) Prune(ctx context.Context, keep store.Retention, limit int) error {
	var now *time.Time // LEAST passes over NULL
	if !keep.Now.IsZero() {
		now = &keep.Now
	}
	for _, p := range []struct {
		query string
		keep  time.Duration
	}{
		{`DELETE FROM command WHERE (principal, id) IN (SELECT principal, id FROM command WHERE at < LEAST(now(), $3) - $1::interval ORDER BY at LIMIT $2)`, keep.Commands},
		{`DELETE FROM lease WHERE id IN (SELECT id FROM lease WHERE state = 'ended' AND NOT unsettled AND ended_at < LEAST(now(), $3) - $1::interval ORDER BY ended_at LIMIT $2)`, keep.Ended},
		{`DELETE FROM effect WHERE id IN (SELECT e.id FROM effect e WHERE e.reported_at < LEAST(now(), $3) - $1::interval
			AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.id = e.lease AND (l.unsettled OR l.state <> 'ended')) LIMIT $2)`, keep.Ended},
		{`DELETE FROM audit WHERE seq IN (SELECT seq FROM audit WHERE at < LEAST(now(), $3) - $1::interval ORDER BY at LIMIT $2)`, keep.Audit},
		{`DELETE FROM session WHERE id IN (SELECT s.id FROM session s WHERE s.ended <> '' AND s.ended_at < LEAST(now(), $3) - $1::interval
			AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.session = s.id AND l.state <> 'ended')
			AND NOT EXISTS (SELECT 1 FROM place p WHERE p.session = s.id AND p.standing <> 'past') LIMIT $2)`, keep.Ended},
		{`DELETE FROM waiter WHERE id IN (SELECT id FROM waiter WHERE ended_at < LEAST(now(), $3) - $1::interval ORDER BY ended_at LIMIT $2)`, keep.Ended},
		{`DELETE FROM reservation WHERE id IN (SELECT id FROM reservation WHERE ended_at < LEAST(now(), $3) - $1::interval ORDER BY ended_at LIMIT $2)`, keep.Ended},
		// A locked record is skipped: the transaction that uses it may store an outcome to keep.
		{`DELETE FROM idempotency WHERE id = ANY(ARRAY(SELECT id FROM idempotency WHERE keep_until < LEAST(now(), $3) - $1::interval
			ORDER BY keep_until LIMIT $2 FOR UPDATE SKIP LOCKED))`, 0},
		{`DELETE FROM join_token WHERE hash IN (SELECT hash FROM join_token WHERE expires_at < LEAST(now(), $3) - $1::interval LIMIT $2)`, keep.Ended},
		{transientNodes + `n.reported_at IS NULL AND n.seen_at < LEAST(now(), $3) - $1::interval LIMIT $2 FOR UPDATE SKIP LOCKED))`, keep.Transient},
		{transientNodes + `greatest(n.seen_at, n.reported_at) < LEAST(now(), $3) - $1::interval LIMIT $2 FOR UPDATE SKIP LOCKED))`, max(keep.Ended, keep.Transient)},
	} {
		if _, err := s.pool.Exec(ctx, p.query, p.keep, limit, now); err != nil {
			return translateError(err)
		}
	}
	if keep.Machines == 0 {
		return nil
	}
	_, err := s.pool.Exec(ctx, goneMachines, now, keep.Machines, keep.Decided, limit)
	return translateError(err)
}

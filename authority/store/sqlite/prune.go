package sqlite

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// transientNodes begins the statement that deletes such nodes.
const transientNodes = `DELETE FROM node WHERE name IN (SELECT n.name FROM node n WHERE n.one_job AND n.state = 'admitted' AND n.changed_at = 0
	AND NOT EXISTS (SELECT 1 FROM session s WHERE s.node = substr(n.name, 1, instr(n.name || '@', '@') - 1) AND s.ended = '') AND `

// goneMachines deletes the nodes of store.Retention.Machines. Its arguments are the present time, the
// two limits and the number of rows.
const goneMachines = `DELETE FROM node WHERE name IN (SELECT name FROM (SELECT *, substr(name, 1, instr(name || '@', '@') - 1) AS node FROM node)
	WHERE state <> 'revoked' AND expires_at > 0 AND expires_at < ?1 AND seen_at < ?2
	AND (changed_at = 0 OR changed_at < ?3 AND changed_at + (expires_at - issued_at) < ?1)
	AND node NOT IN (SELECT s.node FROM session s WHERE s.ended = '')
	AND node NOT IN (SELECT l.node FROM lease l WHERE l.unsettled)
	AND node NOT IN (SELECT l.node FROM lease l WHERE l.state <> 'ended')
	AND (state = 'admitted' AND reported_at = 0 OR node NOT IN (SELECT s.node FROM session s)) LIMIT ?4)`

// Prune implements store.Store. It keeps a session while a waiter or a lease that has not ended refers to it.
func (s *Store) Prune(ctx context.Context, keep store.Retention, limit int) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		now := s.now()
		if !keep.Now.IsZero() && keep.Now.Before(now) {
			now = keep.Now
		}
		before := func(d time.Duration) int64 { return toMicros(now.Add(-d)) }
		for _, p := range []struct {
			query  string
			before int64
		}{
			{`DELETE FROM command WHERE (principal, id) IN (SELECT principal, id FROM command WHERE at < ? ORDER BY at LIMIT ?)`, before(keep.Commands)},
			{`DELETE FROM lease WHERE id IN (SELECT id FROM lease WHERE state = 'ended' AND NOT unsettled AND ended_at < ? ORDER BY ended_at LIMIT ?)`, before(keep.Ended)},
			{`DELETE FROM effect WHERE id IN (SELECT e.id FROM effect e WHERE e.reported_at < ?
				AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.id = e.lease AND (l.unsettled OR l.state <> 'ended')) LIMIT ?)`, before(keep.Ended)},
			{`DELETE FROM audit WHERE seq IN (SELECT seq FROM audit WHERE at < ? ORDER BY at LIMIT ?)`, before(keep.Audit)},
			{`DELETE FROM session WHERE id IN (SELECT s.id FROM session s WHERE s.ended <> '' AND s.ended_at < ?
				AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.session = s.id AND l.state <> 'ended')
				AND NOT EXISTS (SELECT 1 FROM place p WHERE p.session = s.id AND p.standing <> 'past') LIMIT ?)`, before(keep.Ended)},
			{`DELETE FROM waiter WHERE id IN (SELECT id FROM waiter WHERE ended_at > 0 AND ended_at < ? ORDER BY ended_at LIMIT ?)`, before(keep.Ended)},
			{`DELETE FROM reservation WHERE id IN (SELECT id FROM reservation WHERE ended_at > 0 AND ended_at < ? ORDER BY ended_at LIMIT ?)`, before(keep.Ended)},
			{`DELETE FROM idempotency WHERE id IN (SELECT id FROM idempotency WHERE keep_until > 0 AND keep_until < ? ORDER BY keep_until LIMIT ?)`, before(0)},
			{`DELETE FROM join_token WHERE hash IN (SELECT hash FROM join_token WHERE expires_at < ? LIMIT ?)`, before(keep.Ended)},
			{transientNodes + `n.reported_at = 0 AND n.seen_at < ? LIMIT ?)`, before(keep.Transient)},
			{transientNodes + `max(n.seen_at, n.reported_at) < ? LIMIT ?)`, before(max(keep.Ended, keep.Transient))},
		} {
			if _, err := tx.ExecContext(ctx, p.query, p.before, limit); err != nil {
				return translateError(err)
			}
		}
		return pruneMachines(ctx, tx, now, keep, limit)
	})
}

func pruneMachines(ctx context.Context, tx writeTx, now time.Time, keep store.Retention, limit int) error {
	if keep.Machines == 0 {
		return nil
	}
	var decidedBefore int64
	if keep.Decided != 0 {
		decidedBefore = toMicros(now.Add(-keep.Decided))
	}
	_, err := tx.ExecContext(ctx, goneMachines, toMicros(now), toMicros(now.Add(-keep.Machines)), decidedBefore, limit)
	return translateError(err)
}

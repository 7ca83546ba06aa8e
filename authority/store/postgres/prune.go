package postgres

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// cutoff is the end of a retention. It calls now(), because a volatile function such as clock_timestamp()
// cannot bound the scan of an index (PostgreSQL manual, 38.7). LEAST passes over NULL.
const cutoff = `LEAST(now(), $2) - $3::interval`

// Conditions on a row r.
const (
	hasNoOpenSession = `NOT EXISTS (SELECT 1 FROM session s WHERE s.node = split_part(r.name, '@', 1) AND s.ended = '')`
	isTransientNode  = `r.one_job AND r.state = 'admitted' AND r.changed_at IS NULL AND ` + hasNoOpenSession

	// isGoneMachine selects the nodes of store.Retention.Machines. $4 is Decided.
	isGoneMachine = `r.state <> 'revoked' AND r.expires_at < LEAST(now(), $2) AND ` + hasNoOpenSession + `
	AND (r.changed_at IS NULL OR $4::interval <> interval '0' AND r.changed_at + greatest($4::interval, r.expires_at - r.issued_at) < LEAST(now(), $2))
	AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.node = split_part(r.name, '@', 1) AND l.unsettled)
	AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.node = split_part(r.name, '@', 1) AND l.state <> 'ended')
	AND NOT EXISTS (SELECT 1 FROM session s WHERE s.node = split_part(r.name, '@', 1) AND (r.state <> 'admitted' OR r.reported_at IS NOT NULL))`

	isUnusedSession = `r.ended <> ''
	AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.session = r.id AND l.state <> 'ended')
	AND NOT EXISTS (SELECT 1 FROM place p WHERE p.session = r.id AND p.standing <> 'past')`

	isUnusedEffect = `NOT EXISTS (SELECT 1 FROM lease l WHERE l.id = r.lease AND (l.unsettled OR l.state <> 'ended'))`
)

// pruneRule says which rows of a table are deleted.
type pruneRule struct {
	table     string
	column    string // the indexed time from which keep counts
	keep      time.Duration
	condition string
	moreArgs  []any // of the condition, from $4 on
}

func listPruneRules(keep store.Retention) []pruneRule {
	rules := []pruneRule{
		{"command", "at", keep.Commands, `true`, nil},
		{"lease", "ended_at", keep.Ended, `r.state = 'ended' AND NOT r.unsettled`, nil},
		{"effect", "reported_at", keep.Ended, isUnusedEffect, nil},
		{"audit", "at", keep.Audit, `true`, nil},
		{"session", "ended_at", keep.Ended, isUnusedSession, nil},
		{"waiter", "ended_at", keep.Ended, `true`, nil},
		{"reservation", "ended_at", keep.Ended, `true`, nil},
		{"idempotency", "keep_until", 0, `true`, nil},
		{"join_token", "expires_at", keep.Ended, `true`, nil},
		{"node", "seen_at", keep.Transient, isTransientNode + ` AND r.reported_at IS NULL`, nil},
		{"node", "seen_at", max(keep.Ended, keep.Transient), isTransientNode + ` AND r.reported_at < ` + cutoff, nil},
	}
	if keep.Machines != 0 {
		rules = append(rules, pruneRule{"node", "seen_at", keep.Machines, isGoneMachine, []any{keep.Decided}})
	}
	return rules
}

// buildDelete returns the statement that deletes the oldest rows. It skips a locked row: another replica
// deletes it, or a transaction may store something to keep, such as the outcome of a key or the visit of a node.
func (r pruneRule) buildDelete() string {
	return `DELETE FROM ` + r.table + ` WHERE ctid = ANY(ARRAY(SELECT r.ctid FROM ` + r.table + ` r
		WHERE r.` + r.column + ` < ` + cutoff + ` AND ` + r.condition + `
		ORDER BY r.` + r.column + ` LIMIT $1 FOR UPDATE OF r SKIP LOCKED))`
}

func (r pruneRule) listArguments(now time.Time, limit int) []any {
	var latest *time.Time
	if !now.IsZero() {
		latest = &now
	}
	return append([]any{limit, latest, r.keep}, r.moreArgs...)
}

// PruneSteps implements store.Store. Each step is one statement, so a paused replica holds no lock.
func (s *Store) PruneSteps(keep store.Retention) (steps []store.PruneStep) {
	for _, rule := range listPruneRules(keep) {
		deleteRows := func(ctx context.Context, limit int) (int, error) {
			tag, err := s.pool.Exec(ctx, rule.buildDelete(), rule.listArguments(keep.Now, limit)...)
			return int(tag.RowsAffected()), translateError(err)
		}
		steps = append(steps, store.PruneStep{Table: rule.table, Delete: deleteRows})
	}
	return steps
}

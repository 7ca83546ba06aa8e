package sqlite

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// Conditions on a row r. ?2 is the end of its retention.
const (
	nodeName         = `substr(r.name, 1, instr(r.name || '@', '@') - 1)`
	hasNoOpenSession = `NOT EXISTS (SELECT 1 FROM session s WHERE s.node = ` + nodeName + ` AND s.ended = '')`
	isTransientNode  = `r.one_job AND r.state = 'admitted' AND r.changed_at = 0 AND ` + hasNoOpenSession

	// isGoneMachine selects the nodes of store.Retention.Machines. ?3 is the present time, and ?4 the end of Decided.
	isGoneMachine = `r.state <> 'revoked' AND r.expires_at > 0 AND r.expires_at < ?3 AND ` + hasNoOpenSession + `
	AND (r.changed_at = 0 OR r.changed_at < ?4 AND r.changed_at + (r.expires_at - r.issued_at) < ?3)
	AND ` + nodeName + ` NOT IN (SELECT l.node FROM lease l WHERE l.unsettled)
	AND ` + nodeName + ` NOT IN (SELECT l.node FROM lease l WHERE l.state <> 'ended')
	AND (r.state = 'admitted' AND r.reported_at = 0 OR ` + nodeName + ` NOT IN (SELECT s.node FROM session s))`

	isUnusedSession = `r.ended <> ''
	AND NOT EXISTS (SELECT 1 FROM lease l WHERE l.session = r.id AND l.state <> 'ended')
	AND NOT EXISTS (SELECT 1 FROM place p WHERE p.session = r.id AND p.standing <> 'past')`

	isUnusedEffect = `NOT EXISTS (SELECT 1 FROM lease l WHERE l.id = r.lease AND (l.unsettled OR l.state <> 'ended'))`
)

// pruneRule says which rows of a table are deleted.
type pruneRule struct {
	table, key string
	column     string // the indexed time from which keep counts
	keep       time.Duration
	condition  string
	moreArgs   []any // of the condition, from ?3 on
}

func listPruneRules(keep store.Retention, now time.Time) []pruneRule {
	rules := []pruneRule{
		{"command", "principal, id", "at", keep.Commands, `true`, nil},
		{"lease", "id", "ended_at", keep.Ended, `r.state = 'ended' AND NOT r.unsettled`, nil},
		{"effect", "id", "reported_at", keep.Ended, isUnusedEffect, nil},
		{"audit", "seq", "at", keep.Audit, `true`, nil},
		{"session", "id", "ended_at", keep.Ended, isUnusedSession, nil},
		{"waiter", "id", "ended_at", keep.Ended, `r.ended_at > 0`, nil},
		{"reservation", "id", "ended_at", keep.Ended, `r.ended_at > 0`, nil},
		{"idempotency", "id", "keep_until", 0, `r.keep_until > 0`, nil},
		{"join_token", "hash", "expires_at", keep.Ended, `true`, nil},
		{"node", "name", "seen_at", keep.Transient, isTransientNode + ` AND r.reported_at = 0`, nil},
		{"node", "name", "seen_at", max(keep.Ended, keep.Transient), isTransientNode + ` AND r.reported_at < ?2`, nil},
	}
	if keep.Machines == 0 {
		return rules
	}
	var decidedBefore int64
	if keep.Decided != 0 {
		decidedBefore = toMicros(now.Add(-keep.Decided))
	}
	return append(rules, pruneRule{"node", "name", "seen_at", keep.Machines, isGoneMachine, []any{toMicros(now), decidedBefore}})
}

// buildDelete returns the statement that deletes the oldest rows, at most ?1.
func (r pruneRule) buildDelete() string {
	return `DELETE FROM ` + r.table + ` WHERE (` + r.key + `) IN (SELECT ` + r.key + ` FROM ` + r.table + ` r
		WHERE r.` + r.column + ` < ?2 AND ` + r.condition + ` ORDER BY r.` + r.column + ` LIMIT ?1)`
}

// PruneSteps implements store.Store. Grants and heartbeats get the one writer between two steps.
func (s *Store) PruneSteps(keep store.Retention) (steps []store.PruneStep) {
	now := s.now()
	if !keep.Now.IsZero() && keep.Now.Before(now) {
		now = keep.Now
	}
	for _, rule := range listPruneRules(keep, now) {
		deleteRows := func(ctx context.Context, limit int) (int, error) {
			args := append([]any{limit, toMicros(now.Add(-rule.keep))}, rule.moreArgs...)
			return s.execWrite(ctx, rule.buildDelete(), args...)
		}
		steps = append(steps, store.PruneStep{Table: rule.table, Delete: deleteRows})
	}
	return steps
}

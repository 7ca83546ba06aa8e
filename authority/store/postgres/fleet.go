package postgres

import (
	"context"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// seeNode finds the row of the node, or a decision about any node that comes with that name. Without
// either it makes one, with the name alone as its key if that is free.
const seeNode = `INSERT INTO node AS n (name, tenants, state, reason, changed_by, issuer, issued_at, expires_at, seen_at, via, software, one_job)
	SELECT coalesce((SELECT name FROM node WHERE name IN ($1, $9) AND (tenants @> $2 AND tenants <@ $2 OR tenants = '{}') ORDER BY length(name) DESC LIMIT 1),
	CASE WHEN EXISTS (SELECT 1 FROM node WHERE name = $1) THEN $9 ELSE $1 END),
	$2, 'admitted', '', '', $3, $4, $5, clock_timestamp(), $7, $8, $10
	ON CONFLICT (name) DO UPDATE SET issuer = excluded.issuer, issued_at = excluded.issued_at,
	tenants = CASE WHEN n.tenants = '{}' AND (n.state = 'revoked' OR n.state = 'removed' AND NOT $6) THEN n.tenants ELSE excluded.tenants END,
	expires_at = excluded.expires_at, seen_at = excluded.seen_at, one_job = excluded.one_job,
	via = CASE WHEN excluded.via = '' THEN n.via ELSE excluded.via END,
	software = CASE WHEN excluded.software = '' THEN n.software ELSE excluded.software END,
	state = CASE WHEN $6 AND n.state = 'removed' THEN 'admitted' ELSE n.state END,
	admit_from = CASE WHEN $6 AND n.state = 'removed' THEN excluded.issued_at ELSE n.admit_from END
	WHERE n.tenants = '{}' OR n.tenants @> excluded.tenants AND n.tenants <@ excluded.tenants
	RETURNING ` + sqlread.NodeColumns

// SeeNode implements store.Fleet. The row lock of the upsert orders it with a
// decision about the node.
func (s *Store) SeeNode(ctx context.Context, v store.Visit) (store.Node, error) {
	const attempts = 3
	c := v.Certificate
	for range attempts {
		rows, err := s.pool.Query(ctx, seeNode, v.Node, store.Ordered(v.Tenants), c.Issuer, timeOrNull(c.IssuedAt), timeOrNull(c.ExpiresAt), v.Enrolled, v.Via, v.Software,
			store.NodeKey(v.Node, v.Tenants), v.OneJob)
		if n, err := sqlread.FirstOrZero(collectRows(rows, err, sqlread.ScanNode)); err != nil || n.Name != "" {
			return n, err
		} // else a node of other tenants has just taken the name as its key
	}
	return store.Node{}, fmt.Errorf("%w: several nodes named %s came at once", store.ErrConflict, v.Node)
}

func (s *Store) Named(ctx context.Context, name string) ([]store.Node, error) {
	return queryRows(ctx, s.pool, sqlread.ScanNode, `SELECT `+sqlread.NodeColumns+` FROM node n WHERE split_part(n.name, '@', 1) = $1 ORDER BY n.tenants`, name)
}

func (s *Store) Nodes(ctx context.Context) ([]store.Node, error) {
	return queryRows(ctx, s.pool, sqlread.ScanNode, `SELECT `+sqlread.NodeColumns+` FROM node n ORDER BY split_part(n.name, '@', 1), n.tenants`)
}

func (s *Store) Refused(ctx context.Context) ([]store.Node, error) {
	return queryRows(ctx, s.pool, sqlread.ScanNode, `SELECT `+sqlread.NodeColumns+` FROM node n WHERE n.state <> 'admitted' ORDER BY n.name`)
}

func (s *Store) NodeReported(ctx context.Context, name string, tenants []string, at time.Time) error {
	_, err := s.pool.Exec(ctx, `UPDATE node SET reported_at = $4 WHERE name IN ($1, $2) AND tenants @> $3 AND tenants <@ $3`,
		name, store.NodeKey(name, tenants), emptyIfNil(tenants), at)
	return translateError(err)
}

// ChangeNode implements store.Fleet. One statement writes the state and the
// audit line; a second decision finds another state.
func (s *Store) ChangeNode(ctx context.Context, c store.NodeChange) error {
	const line = `INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason)
		SELECT clock_timestamp(), $3::text, '` + auditaction.NodePrefix + `' || $2::text, '', '', $1::text, 0, $4::text FROM changed`
	// Replicas know a decision by its time. While the clock is behind, a fixed step would give a new decision the
	// time of one that the database has lost.
	const randomStep = `interval '1 microsecond' + random() * interval '1 second'`
	query := `WITH changed AS (UPDATE node SET state = $2, changed_by = $3, reason = $4,
		changed_at = CASE WHEN changed_at >= clock_timestamp() THEN changed_at + ` + randomStep + ` ELSE clock_timestamp() END,
		admit_from = CASE WHEN state = 'removed' AND $2::text <> 'removed' THEN clock_timestamp() ELSE admit_from END
		WHERE name IN ($1, $6) AND tenants @> $7 AND tenants <@ $7 AND state = $5 RETURNING name) ` + line
	if c.From == "" {
		query = `WITH changed AS (INSERT INTO node (name, tenants, state, changed_by, reason, changed_at, issuer)
			SELECT $1, $7, $2, $3, $4, clock_timestamp(), $5 WHERE $6 <> '' ON CONFLICT (name) DO NOTHING RETURNING name) ` + line
	}
	done, err := s.pool.Exec(ctx, query, c.Name, string(c.To), c.By, c.Reason, string(c.From), store.NodeKey(c.Name, c.Tenants), emptyIfNil(c.Tenants))
	if err != nil {
		return translateError(err)
	}
	if done.RowsAffected() == 0 {
		return fmt.Errorf("%w: node %s is not %q any more", store.ErrConflict, c.Name, c.From)
	}
	return nil
}

func (s *Store) PutJoinToken(ctx context.Context, t store.JoinToken) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO join_token (hash, tenants, uses, uses_left, expires_at, made_by, made_at)
		VALUES ($1, $2, $3, $3, $4, $5, clock_timestamp())`, t.Hash[:], t.Tenants, t.UsesLeft, t.ExpiresAt, t.MadeBy)
	return translateError(err)
}

// SpendJoinToken implements store.Fleet. The row lock of the update makes two
// spenders wait for each other; the second sees what the first left.
func (s *Store) SpendJoinToken(ctx context.Context, hash [32]byte) (store.JoinToken, error) {
	rows, err := s.pool.Query(ctx, `UPDATE join_token SET uses_left = uses_left - 1
		WHERE hash = $1 AND uses_left > 0 AND expires_at > clock_timestamp() RETURNING `+sqlread.TokenColumns, hash[:])
	t, err := sqlread.FirstOrZero(collectRows(rows, err, sqlread.ScanToken))
	if err == nil && t.Hash != hash {
		return store.JoinToken{}, store.ErrTokenRefused
	}
	return t, err
}

// LimitJoinToken lowers the uses that a token has left, after the database has lost some. It reports whether
// the token had more.
func (s *Store) LimitJoinToken(ctx context.Context, hash [32]byte, usesLeft int) (changed bool, err error) {
	done, err := s.pool.Exec(ctx, `UPDATE join_token SET uses_left = $2 WHERE hash = $1 AND uses_left > $2`, hash[:], usesLeft)
	return done.RowsAffected() > 0, translateError(err)
}

func (s *Store) JoinTokens(ctx context.Context) ([]store.JoinToken, error) {
	return queryRows(ctx, s.pool, sqlread.ScanToken, `SELECT `+sqlread.TokenColumns+` FROM join_token ORDER BY made_at DESC NULLS LAST, hash`)
}

func (s *Store) DropJoinToken(ctx context.Context, hash [32]byte) error {
	done, err := s.pool.Exec(ctx, `DELETE FROM join_token WHERE hash = $1`, hash[:])
	if err != nil {
		return translateError(err)
	}
	if done.RowsAffected() == 0 {
		return store.ErrTokenRefused
	}
	return nil
}

func (s *Store) Record(ctx context.Context, a lease.Audit) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason)
		VALUES (clock_timestamp(), $1, $2, $3, $4, $5, $6, $7)`, a.Actor, a.Action, a.Scope, a.Lease, a.Node, int64(a.Epoch), a.Reason)
	return translateError(err)
}

const (
	auditNodeDecision = ` INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason)
		SELECT clock_timestamp(), $9::text, $10::text, '', '', $1::text, 0, $11::text FROM changed`
	updateNodeDecision = `WITH changed AS (UPDATE node SET state = $4, reason = $5, changed_by = $6, changed_at = $7, admit_from = $8
		WHERE name IN ($1::text, $2::text) AND tenants @> $3::text[] AND tenants <@ $3::text[] AND state = $12 AND changed_at IS NOT DISTINCT FROM $13::timestamptz
		RETURNING name)` + auditNodeDecision
	insertNodeDecision = `WITH changed AS (INSERT INTO node (name, tenants, state, reason, changed_by, changed_at, admit_from, issuer)
		SELECT CASE WHEN EXISTS (SELECT 1 FROM node WHERE name = $1::text) THEN $2::text ELSE $1::text END,
		$3::text[], $4::text, $5::text, $6::text, $7::timestamptz, $8::timestamptz, ''
		WHERE NOT EXISTS (SELECT 1 FROM node WHERE name = $1::text AND (tenants @> $3::text[] AND tenants <@ $3::text[] OR $3::text[] = '{}'))
		ON CONFLICT (name) DO NOTHING RETURNING name)` + auditNodeDecision
)

// PutNodeDecision writes a decision again that a data loss has lost, with its original times and an audit line.
// It fails with store.ErrConflict unless the row has the decision of before, or is still missing if before has no name.
func (s *Store) PutNodeDecision(ctx context.Context, before, after store.Node, line lease.Audit) error {
	query, args := insertNodeDecision, []any{
		after.Name, store.NodeKey(after.Name, after.Tenants), store.Ordered(after.Tenants), string(after.State), after.Reason, after.ChangedBy,
		timeOrNull(after.ChangedAt), timeOrNull(after.AdmitFrom), line.Actor, line.Action, line.Reason,
	}
	if before.Name != "" {
		query, args = updateNodeDecision, append(args, string(before.State), timeOrNull(before.ChangedAt))
	}
	done, err := s.pool.Exec(ctx, query, args...)
	if err != nil {
		return translateError(err)
	}
	if done.RowsAffected() == 0 {
		return fmt.Errorf("%w: node %s has changed", store.ErrConflict, after.Name)
	}
	return nil
}

// healthRow is the health of the node under a key.
type healthRow struct {
	key     string
	tenants []string
	health  string
}

// putHealth fails when a row is locked. If it waited, it could deadlock with the handling of a data loss,
// which updates every node. It skips a row whose health has changed since it was read.
const putHealth = `WITH locked AS (
		SELECT t.* FROM unnest($1::text[], $2::text[], $3::text[]) AS t(name, health, read) JOIN node n USING (name)
		WHERE n.health = t.read FOR NO KEY UPDATE OF n NOWAIT)
	UPDATE node n SET health = locked.health FROM locked WHERE n.name = locked.name`

// ReportHealth implements store.Fleet. It holds no lock between its read and its write, so that a
// registration never waits for it. It fails with store.ErrConflict if another replica has written in between.
// A retry of all reports does no harm.
func (s *Store) ReportHealth(ctx context.Context, reports []store.HealthReport) error {
	var keys []string
	of := make(map[string]store.HealthReport, len(reports))
	for _, r := range reports {
		key := store.NodeKey(r.Node, r.Tenants)
		keys, of[key] = append(keys, r.Node, key), r
	}
	rows, err := s.pool.Query(ctx, `SELECT name, tenants, health FROM node WHERE name = ANY($1::text[])`, keys)
	found, err := collectRows(rows, err, func(r sqlread.Row) (h healthRow, err error) {
		err = r.Decode(&h.key, &h.tenants, &h.health)
		return h, err
	})
	if err != nil {
		return err
	}
	var names, merged, read []string
	for _, row := range found {
		if r, ok := of[store.NodeKey(store.NodeNamed(row.key), row.tenants)]; ok {
			names = append(names, row.key)
			merged = append(merged, store.EncodeHealth(store.DecodeHealth(row.health).Merge(r.Report, r.At)))
			read = append(read, row.health)
		}
	}
	written, err := s.pool.Exec(ctx, putHealth, names, merged, read)
	if err == nil && written.RowsAffected() < int64(len(names)) {
		return fmt.Errorf("%w: another replica has written the health of a node", store.ErrConflict)
	}
	return translateError(err)
}

const declaredHooksQuery = `SELECT ` + sqlread.DeclaredHooksColumns + ` FROM node n WHERE n.reset_hooks <> '' AND n.state <> 'removed'
	AND (NOT n.one_job OR EXISTS (SELECT 1 FROM session s WHERE s.node = split_part(n.name, '@', 1) AND s.ended = ''
	AND s.tenants @> n.tenants AND s.tenants <@ n.tenants))`

func (s *Store) SaveResetHooks(ctx context.Context, d store.DeclaredHooks) error {
	_, err := s.pool.Exec(ctx, `UPDATE node SET reset_hooks = $4 WHERE name IN ($1, $2) AND tenants @> $3 AND tenants <@ $3`,
		d.Node, store.NodeKey(d.Node, d.Tenants), emptyIfNil(d.Tenants), sqlread.EncodeResetHooks(d.Hooks))
	return translateError(err)
}

func (s *Store) ListResetHooks(ctx context.Context) ([]store.DeclaredHooks, error) {
	return queryRows(ctx, s.pool, sqlread.ScanDeclaredHooks, declaredHooksQuery)
}

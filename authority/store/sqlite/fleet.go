package sqlite

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// nodeRow is the row of a node, or of a decision about any node that comes with that name.
const nodeRow = ` FROM node n WHERE n.name IN (:name, :key) AND n.tenants IN (:tenants, '[]') ORDER BY length(n.name) DESC LIMIT 1`

// seeNode updates that row. Without one it makes it, with the name alone as its key if that
// is free.
const seeNode = `INSERT INTO node AS n (name, tenants, state, reason, changed_by, changed_at, admit_from, issuer, issued_at, expires_at, seen_at, via, software, one_job)
	SELECT coalesce((SELECT n.name` + nodeRow + `), CASE WHEN EXISTS (SELECT 1 FROM node WHERE name = :name) THEN :key ELSE :name END),
	:tenants, 'admitted', '', '', 0, 0, :issuer, :issued, :expires, :now, :via, :software, :one_job WHERE true
	ON CONFLICT (name) DO UPDATE SET issuer = excluded.issuer, issued_at = excluded.issued_at,
	tenants = CASE WHEN tenants = '[]' AND (state = 'revoked' OR state = 'removed' AND NOT :enrolled) THEN tenants ELSE excluded.tenants END,
	expires_at = excluded.expires_at, seen_at = excluded.seen_at, one_job = excluded.one_job, via = CASE WHEN excluded.via = '' THEN via ELSE excluded.via END,
	software = CASE WHEN excluded.software = '' THEN software ELSE excluded.software END,
	state = CASE WHEN :enrolled AND state = 'removed' THEN 'admitted' ELSE state END,
	admit_from = CASE WHEN :enrolled AND state = 'removed' THEN excluded.issued_at ELSE admit_from END`

func (s *Store) SeeNode(ctx context.Context, v store.Visit) (store.Node, error) {
	var n store.Node
	c := v.Certificate
	err := s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		which := nodeKeyArgs(v.Node, v.Tenants)
		_, err := tx.ExecContext(ctx, seeNode, append(which, sql.Named("issuer", c.Issuer), sql.Named("issued", toMicros(c.IssuedAt)),
			sql.Named("expires", toMicros(c.ExpiresAt)), sql.Named("now", toMicros(s.now())), sql.Named("enrolled", v.Enrolled),
			sql.Named("via", v.Via), sql.Named("software", v.Software), sql.Named("one_job", v.OneJob))...)
		if err != nil {
			return translateError(err)
		}
		n, err = sqlread.ScanNode(decoder{tx.QueryRowContext(ctx, `SELECT `+sqlread.NodeColumns+nodeRow, which...)})
		return translateError(err)
	})
	return n, err
}

// nodeKeyArgs returns the named arguments that find the row of a node.
func nodeKeyArgs(name string, tenants []string) []any {
	return []any{sql.Named("name", name), sql.Named("key", store.NodeKey(name, tenants)), sql.Named("tenants", toJSON(store.Ordered(tenants)))}
}

func (s *Store) Named(ctx context.Context, name string) ([]store.Node, error) {
	return queryRows(ctx, s.nodeRead, sqlread.ScanNode, `SELECT `+sqlread.NodeColumns+` FROM node n WHERE n.name = ?1 OR n.name > ?1 || '@' AND n.name < ?1 || 'A' ORDER BY n.tenants`, name)
}

func (s *Store) Nodes(ctx context.Context) ([]store.Node, error) {
	return queryRows(ctx, s.read, sqlread.ScanNode, `SELECT `+sqlread.NodeColumns+` FROM node n ORDER BY substr(n.name, 1, instr(n.name || '@', '@') - 1), n.tenants`)
}

func (s *Store) Refused(ctx context.Context) ([]store.Node, error) {
	return queryRows(ctx, s.read, sqlread.ScanNode, `SELECT `+sqlread.NodeColumns+` FROM node n WHERE n.state <> 'admitted' ORDER BY n.name`)
}

func (s *Store) NodeReported(ctx context.Context, name string, tenants []string, at time.Time) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `UPDATE node SET reported_at = :at WHERE name IN (:name, :key) AND tenants = :tenants`,
			append(nodeKeyArgs(name, tenants), sql.Named("at", toMicros(at)))...)
		return translateError(err)
	})
}

func (s *Store) ChangeNode(ctx context.Context, c store.NodeChange) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		query := `UPDATE node SET state = :to, changed_by = :by, reason = :reason, changed_at = max(:now, changed_at + 1),
			admit_from = CASE WHEN state = 'removed' AND :to <> 'removed' THEN :now ELSE admit_from END WHERE name IN (:name, :key) AND tenants = :tenants AND state = :from`
		if c.From == "" {
			query = `INSERT INTO node (name, tenants, state, reason, changed_by, changed_at, admit_from, issuer, issued_at, expires_at, seen_at)
				SELECT :name, :tenants, :to, :reason, :by, :now, 0, :from, 0, 0, 0 WHERE :key <> '' ON CONFLICT (name) DO NOTHING`
		}
		done, err := tx.ExecContext(ctx, query, append(nodeKeyArgs(c.Name, c.Tenants), sql.Named("from", string(c.From)), sql.Named("to", string(c.To)),
			sql.Named("by", c.By), sql.Named("reason", c.Reason), sql.Named("now", toMicros(s.now())))...)
		if err != nil {
			return translateError(err)
		}
		if n, err := done.RowsAffected(); err != nil || n == 0 {
			return fmt.Errorf("%w: node %s is not %q any more", store.ErrConflict, c.Name, c.From)
		}
		return s.recordAuditLine(ctx, tx, lease.Audit{Actor: c.By, Action: auditaction.NodeChanged(c.To), Node: c.Name, Reason: c.Reason})
	})
}

func (s *Store) PutJoinToken(ctx context.Context, t store.JoinToken) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `INSERT INTO join_token (hash, tenants, uses, uses_left, expires_at, made_by, made_at) VALUES (?, ?, ?, ?, ?, ?, ?)`,
			t.Hash[:], toJSON(t.Tenants), t.UsesLeft, t.UsesLeft, toMicros(t.ExpiresAt), t.MadeBy, toMicros(s.now()))
		return translateError(err)
	})
}

func (s *Store) SpendJoinToken(ctx context.Context, hash [32]byte) (store.JoinToken, error) {
	var t store.JoinToken
	err := s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		var err error
		t, err = sqlread.ScanToken(decoder{tx.QueryRowContext(ctx, `UPDATE join_token SET uses_left = uses_left - 1
			WHERE hash = ? AND uses_left > 0 AND expires_at > ? RETURNING `+sqlread.TokenColumns, hash[:], toMicros(s.now()))})
		if errors.Is(err, sql.ErrNoRows) {
			return store.ErrTokenRefused
		}
		return translateError(err)
	})
	return t, err
}

// LimitJoinToken lowers the uses that a token has left, after the database has lost some. It reports whether
// the token had more.
func (s *Store) LimitJoinToken(ctx context.Context, hash [32]byte, usesLeft int) (changed bool, err error) {
	var rows int64
	err = s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		done, err := tx.ExecContext(ctx, `UPDATE join_token SET uses_left = ?2 WHERE hash = ?1 AND uses_left > ?2`, hash[:], usesLeft)
		if err == nil {
			rows, err = done.RowsAffected()
		}
		return translateError(err)
	})
	return err == nil && rows > 0, err
}

func (s *Store) JoinTokens(ctx context.Context) ([]store.JoinToken, error) {
	return queryRows(ctx, s.read, sqlread.ScanToken, `SELECT `+sqlread.TokenColumns+` FROM join_token ORDER BY made_at DESC, hash`)
}

func (s *Store) DropJoinToken(ctx context.Context, hash [32]byte) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		done, err := tx.ExecContext(ctx, `DELETE FROM join_token WHERE hash = ?`, hash[:])
		if err != nil {
			return translateError(err)
		}
		if n, err := done.RowsAffected(); err != nil || n == 0 {
			return store.ErrTokenRefused
		}
		return nil
	})
}

func (s *Store) Record(ctx context.Context, a lease.Audit) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error { return s.recordAuditLine(ctx, tx, a) })
}

func (s *Store) recordAuditLine(ctx context.Context, tx writeTx, a lease.Audit) error {
	a.At = s.now()
	return putAudit(ctx, tx, []lease.Audit{a})
}

const (
	updateNodeDecision = `UPDATE node SET state = :state, reason = :reason, changed_by = :by, changed_at = :at, admit_from = :admit
		WHERE name IN (:name, :key) AND tenants = :tenants AND state = :was AND changed_at = :was_at`
	insertNodeDecision = `INSERT INTO node (name, tenants, state, reason, changed_by, changed_at, admit_from, issuer, issued_at, expires_at, seen_at)
		SELECT CASE WHEN EXISTS (SELECT 1 FROM node WHERE name = :name) THEN :key ELSE :name END, :tenants, :state, :reason, :by, :at, :admit, '', 0, 0, 0
		WHERE NOT EXISTS (SELECT 1 FROM node WHERE name = :name AND (tenants = :tenants OR :tenants = '[]')) ON CONFLICT (name) DO NOTHING`
)

// PutNodeDecision writes a decision again that a data loss has lost, with its original times and an audit line.
// It fails with store.ErrConflict unless the row has the decision of before, or is still missing if before has no name.
func (s *Store) PutNodeDecision(ctx context.Context, before, after store.Node, line lease.Audit) error {
	query, args := insertNodeDecision, append(nodeKeyArgs(after.Name, after.Tenants), sql.Named("state", string(after.State)), sql.Named("reason", after.Reason),
		sql.Named("by", after.ChangedBy), sql.Named("at", toMicros(after.ChangedAt)), sql.Named("admit", toMicros(after.AdmitFrom)))
	if before.Name != "" {
		query, args = updateNodeDecision, append(args, sql.Named("was", string(before.State)), sql.Named("was_at", toMicros(before.ChangedAt)))
	}
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		done, err := tx.ExecContext(ctx, query, args...)
		if err != nil {
			return translateError(err)
		}
		if n, err := done.RowsAffected(); err != nil || n == 0 {
			return fmt.Errorf("%w: node %s has changed", store.ErrConflict, after.Name)
		}
		return s.recordAuditLine(ctx, tx, line)
	})
}

func (s *Store) ReportHealth(ctx context.Context, reports []store.HealthReport) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		for _, r := range reports {
			var key, text string
			err := tx.QueryRowContext(ctx, `SELECT name, health FROM node WHERE name IN (:name, :key) AND tenants = :tenants`,
				nodeKeyArgs(r.Node, r.Tenants)...).Scan(&key, &text)
			if err == nil {
				_, err = tx.ExecContext(ctx, `UPDATE node SET health = ? WHERE name = ?`, store.EncodeHealth(store.DecodeHealth(text).Merge(r.Report, r.At)), key)
			}
			if err != nil && !errors.Is(err, sql.ErrNoRows) {
				return translateError(err)
			}
		}
		return nil
	})
}

// declaredHooksQuery sorts the tenants of a session, because only those of a node are stored in order.
const declaredHooksQuery = `SELECT ` + sqlread.DeclaredHooksColumns + ` FROM node n INDEXED BY node_with_hooks
	WHERE n.reset_hooks <> '' AND n.state <> 'removed' AND (NOT n.one_job OR EXISTS
	(SELECT 1 FROM session s WHERE s.node = substr(n.name, 1, instr(n.name || '@', '@') - 1) AND s.ended = ''
	AND n.tenants = (SELECT json_group_array(DISTINCT value ORDER BY value) FROM json_each(s.tenants))))`

func (s *Store) SaveResetHooks(ctx context.Context, d store.DeclaredHooks) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		_, err := tx.ExecContext(ctx, `UPDATE node SET reset_hooks = :hooks WHERE name IN (:name, :key) AND tenants = :tenants`,
			append(nodeKeyArgs(d.Node, d.Tenants), sql.Named("hooks", sqlread.EncodeResetHooks(d.Hooks)))...)
		return translateError(err)
	})
}

func (s *Store) ListResetHooks(ctx context.Context) ([]store.DeclaredHooks, error) {
	return queryRows(ctx, s.read, sqlread.ScanDeclaredHooks, declaredHooksQuery)
}

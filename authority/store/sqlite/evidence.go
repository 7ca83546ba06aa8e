package sqlite

import (
	"context"
	"fmt"
	"strconv"
	"sync"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// upsertEffect writes a reported effect beside the lease row that it belongs
// to, which alone says what scope and node it is of. A row whose state is less
// certain than the stored one changes nothing.
var upsertEffect = sync.OnceValue(func() string {
	return sqlread.Effects().Upsert(selectEffect()) + ` WHERE effect.certainty < excluded.certainty AND effect.lease = excluded.lease`
})

// The parameters 2 to 4 are the columns lease, scope and node.
func selectEffect() string {
	return `SELECT ` + sqlread.Effects().Join(effectValue) + ` FROM lease l WHERE l.id = ?2 AND l.scope = ?3 AND l.node = ?4`
}

func effectValue(position int, c sqlread.Column[sqlread.EffectRow]) string {
	if c.Name == "epoch" {
		return "l.epoch"
	}
	return "?" + strconv.Itoa(position)
}

func (s *Store) putEvidence(ctx context.Context, tx writeTx, evidence []lease.Evidence) error {
	for _, e := range evidence {
		e.ReportedAt = s.now()
		if _, err := tx.ExecContext(ctx, upsertEffect(), rowValues(sqlread.Effects(), &e)...); err != nil {
			return translateError(err)
		}
	}
	return nil
}

func (s *Store) Report(ctx context.Context, node string, effects []effect.Effect) error {
	if len(effects) == 0 {
		return nil
	}
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		return s.putEvidence(ctx, tx, store.Reported(node, effects))
	})
}

// Confirm implements store.Store. The one writer is the lock.
func (s *Store) Confirm(ctx context.Context, c store.Confirmation) (bool, error) {
	confirmed := false
	err := s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		var held int
		err := tx.QueryRowContext(ctx, `SELECT count(*) FROM lease l JOIN session s ON s.id = l.session
			WHERE l.id = ? AND l.epoch = ? AND l.session = ? AND l.node = ? AND l.state = 'live'
			AND s.ended = '' AND s.nonce = ? AND s.expires_at > ?`,
			c.Ref.Lease, int64(c.Ref.Epoch), c.Ref.Session, c.Node, c.Ref.Nonce, toMicros(s.now())).Scan(&held)
		if err != nil || held == 0 {
			return translateError(err)
		}
		e := c.Effect
		e.Lease, e.State = c.Ref.Lease, effect.Started
		if err := s.putEvidence(ctx, tx, store.Reported(c.Node, []effect.Effect{e})); err != nil {
			return err
		}
		var open int
		err = tx.QueryRowContext(ctx, `SELECT count(*) FROM effect WHERE id = ? AND lease = ? AND certainty = ?`,
			e.ID, e.Lease, lease.Certainty(effect.Started)).Scan(&open)
		confirmed = open == 1
		return translateError(err)
	})
	return confirmed && err == nil, err
}

// effectsOfScope reads the open and unknown effects through their leases, which are few. Of
// the others it reads the newest, and not all that the scope ever had.
const effectsOfScope = `SELECT ` + sqlread.EffectColumns + ` FROM (
		SELECT * FROM effect WHERE certainty < 2 AND lease IN (SELECT id FROM lease WHERE scope_id = ?1 AND unsettled
			UNION ALL SELECT id FROM lease WHERE scope_id = ?1 AND state <> 'ended')
		UNION ALL SELECT * FROM (SELECT * FROM effect WHERE scope = ?2 AND certainty >= 2 ORDER BY id DESC LIMIT ?3)) e
	ORDER BY (e.certainty < 2) DESC, e.id DESC LIMIT ?3`

func (s *Store) Effects(ctx context.Context, sc scope.Scope, limit int) ([]lease.Evidence, error) {
	id := sc.ID()
	return queryRows(ctx, s.read, sqlread.ScanEvidence, effectsOfScope, id[:], sc.String(), limit)
}

const (
	unsettledAnywhere = `SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.unsettled ORDER BY +l.id LIMIT ?`
	unsettledByID     = `SELECT ` + sqlread.LeaseColumns + ` FROM lease l WHERE l.scope_id = ? AND l.unsettled ORDER BY +l.id LIMIT ?`
)

func (s *Store) Unsettled(ctx context.Context, sc scope.Scope, limit int) ([]lease.Lease, error) {
	if sc.IsZero() {
		return queryRows(ctx, s.read, sqlread.ScanLease, unsettledAnywhere, limit)
	}
	id := sc.ID()
	return queryRows(ctx, s.read, sqlread.ScanLease, unsettledByID, id[:], limit)
}

// loadUnsettled reads the unsettled leases of the scopes, and their effects without an outcome.
func loadUnsettled(ctx context.Context, tx querier, scopes []scope.Scope, l *store.Loaded) error {
	l.Unsettled, l.Evidence = map[scope.ID][]lease.Lease{}, map[scope.ID][]lease.Evidence{}
	for _, sc := range scopes {
		id := sc.ID()
		rows, err := tx.QueryContext(ctx, unsettledOf, id[:])
		if l.Unsettled[id], err = collectRows(rows, err, sqlread.ScanLease); err != nil {
			return err
		}
		rows, err = tx.QueryContext(ctx, openEffectsOf, id[:])
		if l.Evidence[id], err = collectRows(rows, err, sqlread.ScanEvidence); err != nil {
			return err
		}
	}
	return nil
}

func (s *Store) MarkEndedLease(ctx context.Context, before lease.Lease, marks lease.Marks, lines []lease.Audit) error {
	return s.inWriteTx(ctx, func(ctx context.Context, tx writeTx) error {
		done, err := tx.ExecContext(ctx, `UPDATE lease SET marks = ? WHERE id = ? AND state = 'ended' AND marks = ?`,
			sqlread.EncodeMarks(marks), before.ID, sqlread.EncodeMarks(before.Marks))
		if err != nil {
			return translateError(err)
		}
		if n, err := done.RowsAffected(); err != nil || n == 0 {
			return fmt.Errorf("%w: lease %s has changed", store.ErrConflict, before.ID)
		}
		for _, line := range lines {
			if err := s.recordAuditLine(ctx, tx, line); err != nil {
				return err
			}
		}
		return nil
	})
}

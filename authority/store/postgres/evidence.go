package postgres

import (
	"context"
	"fmt"
	"sync"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// upsertEffects writes reported effects beside the lease row that they belong
// to, which alone says what scope and node they are of. A row whose state is
// less certain than the stored one changes nothing.
var upsertEffects = sync.OnceValue(func() string {
	return sqlread.Effects().Upsert(selectEffects()) + ` WHERE effect.certainty < excluded.certainty AND effect.lease = excluded.lease`
})

func selectEffects() string {
	return `SELECT ` + sqlread.Effects().Join(effectValue) + ` FROM ` + effectWriter().unnestAs("t") + `
	JOIN lease l ON l.id = t.lease AND l.node = t.node AND l.scope = t.scope ORDER BY t.id`
}

func effectValue(_ int, c sqlread.Column[sqlread.EffectRow]) string {
	switch c.Name {
	case "epoch":
		return "l.epoch"
	case "reported_at":
		return "clock_timestamp()"
	}
	return "t." + c.Name
}

func queueEvidenceWrites(p *pgx.Batch, es []lease.Evidence) {
	if len(es) > 0 {
		p.Queue(upsertEffects(), effectWriter().buildArrays(es)...)
	}
}

func (s *Store) Report(ctx context.Context, node string, effects []effect.Effect) error {
	if len(effects) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	_, err := s.pool.Exec(ctx, upsertEffects(), effectWriter().buildArrays(store.Reported(node, effects))...)
	return translateError(err)
}

// confirmEffect locks the row of the lease against transactions that would end it. Either this
// statement sees the end, or the end sees the effect.
const confirmEffect = `WITH held AS (
	SELECT l.id, l.scope, l.node, l.epoch FROM lease l
	 WHERE l.id = $1 AND l.epoch = $2 AND l.session = $3 AND l.node = $4 AND l.state = 'live'
	   AND EXISTS (SELECT 1 FROM session s WHERE s.id = l.session AND s.ended = '' AND s.nonce = $5 AND s.expires_at > clock_timestamp())
	   FOR SHARE)
	INSERT INTO effect (id, lease, scope, node, epoch, provider, operation, safety, key, digest, state, certainty,
	reason, status, started_at, settled_at, reported_at, outcome, seen, observed_by, observed_at)
	SELECT $6, held.id, held.scope, held.node, held.epoch, $7, $8, $9, $10, $11, $12, $13, '', 0, $14, NULL, clock_timestamp(), '', '', '', NULL
	FROM held ON CONFLICT (id) DO UPDATE SET reported_at = excluded.reported_at
	WHERE effect.lease = excluded.lease AND effect.certainty = excluded.certainty`

func (s *Store) Confirm(ctx context.Context, c store.Confirmation) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	e := c.Effect
	tag, err := s.pool.Exec(ctx, confirmEffect, c.Ref.Lease, int64(c.Ref.Epoch), c.Ref.Session, c.Node, c.Ref.Nonce,
		e.ID, e.Provider, e.Operation, string(e.Safety), e.Key, e.Digest[:], string(effect.Started),
		int16(lease.Certainty(effect.Started)), timeOrNull(e.StartedAt))
	return err == nil && tag.RowsAffected() == 1, translateError(err)
}

// effectsOfScope reads the open and unknown effects through their leases, which are few. Of
// the others it reads the newest, and not all that the scope ever had.
const effectsOfScope = `SELECT ` + sqlread.EffectColumns + ` FROM (
		SELECT * FROM effect WHERE certainty < 2 AND lease IN (SELECT id FROM lease WHERE scope_id = $1 AND unsettled
			UNION ALL SELECT id FROM lease WHERE scope_id = $1 AND state <> 'ended')
		UNION ALL (SELECT * FROM effect WHERE scope = $2 AND certainty >= 2 ORDER BY id DESC LIMIT $3)) e
	ORDER BY (e.certainty < 2) DESC, e.id DESC LIMIT $3`

func (s *Store) Effects(ctx context.Context, sc scope.Scope, limit int) ([]lease.Evidence, error) {
	id := sc.ID()
	return queryRows(ctx, s.pool, sqlread.ScanEvidence, effectsOfScope, id[:], sc.String(), limit)
}

func (s *Store) Unsettled(ctx context.Context, sc scope.Scope, limit int) ([]lease.Lease, error) {
	query, args := `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.unsettled ORDER BY l.id LIMIT $1`, []any{limit}
	if !sc.IsZero() {
		id := sc.ID()
		query, args = `SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.scope_id = $2 AND l.unsettled ORDER BY l.id LIMIT $1`, []any{limit, id[:]}
	}
	return queryRows(ctx, s.pool, sqlread.ScanLease, query, args...)
}

// queueUnsettledReads asks for the unsettled leases of the scopes, and for their effects without an
// outcome.
func queueUnsettledReads(p *pgx.Batch, ids [][]byte) {
	p.Queue(`SELECT `+sqlread.LeaseColumns+` FROM lease l WHERE l.scope_id = ANY($1::bytea[]) AND l.unsettled ORDER BY l.epoch`, ids)
	p.Queue(`SELECT `+sqlread.EffectColumns+` FROM effect e WHERE e.certainty < 2
		AND e.lease IN (SELECT l.id FROM lease l WHERE l.scope_id = ANY($1::bytea[]) AND l.unsettled) ORDER BY e.id`, ids)
}

func readUnsettled(r pgx.BatchResults, l *store.Loaded) error {
	leases, err := readNextRows(r, sqlread.ScanLease)
	if err != nil {
		return err
	}
	evidence, err := readNextRows(r, sqlread.ScanEvidence)
	if err != nil {
		return err
	}
	l.Unsettled = groupByScope(leases, func(ls lease.Lease) scope.Scope { return ls.Scope })
	l.Evidence = groupByScope(evidence, func(e lease.Evidence) scope.Scope { return e.Effect.Scope })
	return nil
}

// lockUnsettledScope waits for the transactions that may write an ended lease. They write only unsettled ones,
// and never from the record cache, so a settled lease needs no lock that a grant could wait for.
const lockUnsettledScope = `SELECT 1 FROM scope WHERE id = (SELECT scope_id FROM lease WHERE id = $1 AND unsettled) FOR UPDATE`

const markEndedLease = `WITH changed AS (UPDATE lease SET marks = $3 WHERE id = $1 AND state = 'ended' AND marks = $2 RETURNING id),
	audited AS (INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason)
		SELECT clock_timestamp(), a.* FROM changed, unnest($4::text[], $5::text[], $6::text[], $7::text[], $8::text[], $9::bigint[], $10::text[]) a)
	SELECT count(*) FROM changed`

// MarkEndedLease implements store.Evidence. The statements of a pipeline are one transaction.
func (s *Store) MarkEndedLease(ctx context.Context, before lease.Lease, marks lease.Marks, lines []lease.Audit) error {
	var changed int
	p := &pgx.Batch{}
	p.Queue(lockUnsettledScope, before.ID)
	update := p.Queue(markEndedLease, before.ID, sqlread.EncodeMarks(before.Marks), sqlread.EncodeMarks(marks),
		columnArray(lines, func(a lease.Audit) string { return a.Actor }),
		columnArray(lines, func(a lease.Audit) string { return a.Action }),
		columnArray(lines, func(a lease.Audit) string { return a.Scope }),
		columnArray(lines, func(a lease.Audit) string { return a.Lease }),
		columnArray(lines, func(a lease.Audit) string { return a.Node }),
		columnArray(lines, func(a lease.Audit) int64 { return int64(a.Epoch) }),
		columnArray(lines, func(a lease.Audit) string { return a.Reason }))
	update.QueryRow(func(row pgx.Row) error { return row.Scan(&changed) })
	if err := s.pool.SendBatch(ctx, p).Close(); err != nil {
		return translateError(err)
	}
	if changed == 0 {
		return fmt.Errorf("%w: lease %s has changed", store.ErrConflict, before.ID)
	}
	return nil
}

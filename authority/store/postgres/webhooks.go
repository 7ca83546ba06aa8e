package postgres

import (
	"context"
	"errors"

	"github.com/jackc/pgx/v5"

	"github.com/forgeyard/concurrency/authority/store"
)

func (s *Store) ReadWebhookCursor(ctx context.Context, name string) (store.WebhookCursor, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	c := store.WebhookCursor{Name: name}
	read := func() error {
		return s.pool.QueryRow(ctx, `SELECT version, through, state, statement_timestamp() FROM webhook_cursor WHERE name = $1`, name).
			Scan(&c.Version, &c.Through, &c.State, &c.Now)
	}
	err := read()
	if errors.Is(err, pgx.ErrNoRows) {
		_, err = s.pool.Exec(ctx, `INSERT INTO webhook_cursor (name, through) SELECT $1, coalesce(max(seq), 0) FROM audit ON CONFLICT DO NOTHING`, name)
		if err == nil {
			err = read()
		}
	}
	c.Now = c.Now.UTC()
	return c, translateError(err)
}

// SwapWebhookCursor implements store.Webhooks. It is one statement, so a paused replica holds no lock.
func (s *Store) SwapWebhookCursor(ctx context.Context, c store.WebhookCursor) (bool, error) {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	tag, err := s.pool.Exec(ctx, `UPDATE webhook_cursor SET version = version + 1, through = $3, state = $4 WHERE name = $1 AND version = $2
		AND (through = $3 OR EXISTS (SELECT 1 FROM audit WHERE seq = $3 AND at = $5))`, c.Name, c.Version, c.Through, c.State, c.ThroughAt)
	return tag.RowsAffected() == 1, translateError(err)
}

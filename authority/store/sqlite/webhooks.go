package sqlite

import (
	"context"
	"database/sql"
	"errors"

	"github.com/forgeyard/concurrency/authority/store"
)

func (s *Store) ReadWebhookCursor(ctx context.Context, name string) (store.WebhookCursor, error) {
	c := store.WebhookCursor{Name: name, Now: s.now()}
	read := func() error {
		return s.read.QueryRowContext(ctx, `SELECT version, through, state FROM webhook_cursor WHERE name = ?`, name).Scan(&c.Version, &c.Through, &c.State)
	}
	if err := read(); !errors.Is(err, sql.ErrNoRows) {
		return c, translateError(err)
	}
	if _, err := s.execWrite(ctx, `INSERT OR IGNORE INTO webhook_cursor (name, through) SELECT ?, coalesce(max(seq), 0) FROM audit`, name); err != nil {
		return c, err
	}
	err := read()
	return c, translateError(err)
}

func (s *Store) SwapWebhookCursor(ctx context.Context, c store.WebhookCursor) (bool, error) {
	n, err := s.execWrite(ctx, `UPDATE webhook_cursor SET version = version + 1, through = ?3, state = ?4 WHERE name = ?1 AND version = ?2
		AND (through = ?3 OR EXISTS (SELECT 1 FROM audit WHERE seq = ?3 AND at = ?5))`, c.Name, c.Version, c.Through, c.State, toMicros(c.ThroughAt))
	return n == 1, err
}

package postgres

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

func (s *Store) PutSignOut(ctx context.Context, session string, expires time.Time) error {
	_, err := s.pool.Exec(ctx, `INSERT INTO command (principal, id, digest, at) VALUES ($1, $2, '', $3) ON CONFLICT DO NOTHING`,
		store.SignOutPrincipal, session, expires)
	return translateError(err)
}

func (s *Store) HasSignOut(ctx context.Context, session string) (exists bool, err error) {
	err = s.pool.QueryRow(ctx, `SELECT EXISTS (SELECT FROM command WHERE principal = $1 AND id = $2)`,
		store.SignOutPrincipal, session).Scan(&exists)
	return exists, translateError(err)
}

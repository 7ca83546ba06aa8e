package sqlite

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// PutSignOut implements store.SignOuts. The digest is not empty, because a driver may take that for NULL.
func (s *Store) PutSignOut(ctx context.Context, session string, expires time.Time) error {
	_, err := s.execWrite(ctx, insertCommand, store.SignOutPrincipal, session, []byte{0}, toMicros(expires))
	return err
}

func (s *Store) HasSignOut(ctx context.Context, session string) (exists bool, err error) {
	err = s.read.QueryRowContext(ctx, `SELECT EXISTS (SELECT 1 FROM command WHERE principal = ? AND id = ?)`,
		store.SignOutPrincipal, session).Scan(&exists)
	return exists, translateError(err)
}

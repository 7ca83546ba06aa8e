package memory

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

func signOutKey(session string) string {
	return commandKey(store.Command{Principal: store.SignOutPrincipal, ID: session})
}

func (s *Store) PutSignOut(ctx context.Context, session string, expires time.Time) error {
	return s.runWrite(ctx, "PutSignOut", func(c *call) error {
		if _, exists := c.commands.get(signOutKey(session)); !exists {
			c.commands.put(commandRow{key: signOutKey(session), at: expires})
		}
		return nil
	})
}

func (s *Store) HasSignOut(ctx context.Context, session string) (bool, error) {
	return s.runRead(ctx, "HasSignOut", func(db *Database) bool {
		_, exists := db.commands.get(signOutKey(session))
		return exists
	})
}

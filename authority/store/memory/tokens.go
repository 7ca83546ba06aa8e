package memory

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
)

// PutJoinToken implements store.Fleet.
func (s *Store) PutJoinToken(ctx context.Context, t store.JoinToken) error {
	return s.runWrite(ctx, "PutJoinToken", func(c *call) error {
		if c.tokens.rows[t.Hash] != nil {
			return fmt.Errorf("%w: join token %s exists", store.ErrConflict, t.Fingerprint())
		}
		t.Uses, t.MadeAt = t.UsesLeft, c.now()
		c.tokens.put(t)
		return nil
	})
}

// SpendJoinToken implements store.Fleet.
func (s *Store) SpendJoinToken(ctx context.Context, hash [32]byte) (store.JoinToken, error) {
	var t store.JoinToken
	err := s.runWrite(ctx, "SpendJoinToken", func(c *call) error {
		if t, _ = c.tokens.get(hash); t.UsesLeft <= 0 || !t.ExpiresAt.After(c.now()) {
			return store.ErrTokenRefused
		}
		t.UsesLeft--
		c.tokens.put(t)
		return nil
	})
	return zeroOnError(t, err)
}

// LimitJoinToken lowers the uses that a token has left, after the database has lost some. It reports whether
// the token had more.
func (s *Store) LimitJoinToken(ctx context.Context, hash [32]byte, usesLeft int) (changed bool, err error) {
	err = s.runWrite(ctx, "LimitJoinToken", func(c *call) error {
		t, _ := c.tokens.get(hash)
		changed = t.UsesLeft > usesLeft
		if changed {
			t.UsesLeft = usesLeft
			c.tokens.put(t)
		}
		return nil
	})
	return zeroOnError(changed, err)
}

// JoinTokens implements store.Fleet.
func (s *Store) JoinTokens(ctx context.Context) ([]store.JoinToken, error) {
	return runRead(ctx, s, "JoinTokens", func(db *Database) []store.JoinToken {
		rows := db.tokens.scan(matchAll)
		slices.SortStableFunc(rows, func(a, b *store.JoinToken) int { return b.MadeAt.Compare(a.MadeAt) })
		return db.tokens.cloneRows(rows)
	})
}

// DropJoinToken implements store.Fleet.
func (s *Store) DropJoinToken(ctx context.Context, hash [32]byte) error {
	return s.runWrite(ctx, "DropJoinToken", func(c *call) error {
		t := c.tokens.rows[hash]
		if t == nil {
			return store.ErrTokenRefused
		}
		c.tokens.delete(t)
		return nil
	})
}

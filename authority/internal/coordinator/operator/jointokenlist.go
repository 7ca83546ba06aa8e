package operator

import (
	"cmp"
	"context"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
	"github.com/forgeyard/concurrency/authority/store"
)

// JoinTokenPage returns a page of JoinTokens, or all of them if r names no limit.
func (c *Coordinator) JoinTokenPage(ctx context.Context, p access.Person, r page.Request) (page.Of[store.JoinToken], error) {
	all, err := c.JoinTokens(ctx, p)
	if err != nil {
		return page.Of[store.JoinToken]{}, err
	}
	key := func(t store.JoinToken) store.Cursor { return store.Cursor{At: t.MadeAt, ID: t.Fingerprint()} }
	return page.Slice(page.Named("join-tokens"), r.Within(0, coordinator.MaxRows), all, key, compareNewestFirst)
}

func compareNewestFirst(a, b store.Cursor) int {
	return cmp.Or(b.At.Compare(a.At), cmp.Compare(b.ID, a.ID))
}

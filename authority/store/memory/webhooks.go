package memory

import (
	"context"

	"github.com/forgeyard/concurrency/authority/store"
)

func (s *Store) ReadWebhookCursor(ctx context.Context, name string) (store.WebhookCursor, error) {
	var out store.WebhookCursor
	err := s.runWrite(ctx, "ReadWebhookCursor", func(c *call) error {
		if _, ok := c.webhooks[name]; !ok {
			c.webhooks[name] = store.WebhookCursor{Name: name, Through: c.audit.last}
		}
		out = c.webhooks[name]
		out.Now = c.now()
		return nil
	})
	return zeroOnError(out, err)
}

func (s *Store) SwapWebhookCursor(ctx context.Context, next store.WebhookCursor) (swapped bool, err error) {
	err = s.runWrite(ctx, "SwapWebhookCursor", func(c *call) error {
		n := c.audit.countUpTo(next.Through)
		hasLine := n > 0 && c.audit.lines[n-1].Seq == next.Through && c.audit.lines[n-1].At.Equal(next.ThroughAt)
		stored, ok := c.webhooks[next.Name]
		swapped = ok && stored.Version == next.Version && (stored.Through == next.Through || hasLine)
		if swapped {
			c.webhooks[next.Name] = store.WebhookCursor{Name: next.Name, Version: next.Version + 1, Through: next.Through, State: next.State}
		}
		return nil
	})
	return zeroOnError(swapped, err)
}

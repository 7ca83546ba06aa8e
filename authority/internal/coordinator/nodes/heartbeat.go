package nodes

import (
	"context"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Heartbeat renews a session. anew says that the node must register again, with
// its receipts (DESIGN 5.8): it has applied a set that the store has never had,
// or the generation has risen since it joined, so that what it was granted may
// have been lost.
func (c *Coordinator) Heartbeat(ctx context.Context, caller Caller, b lease.Beat, joined epoch.Generation) (a lease.Answer, anew bool, err error) {
	a, err = c.cfg.Engine.Beat(ctx, b)
	if err != nil {
		return lease.Answer{}, false, err
	}
	return c.finishHeartbeat(ctx, caller, b, joined, a)
}

// SendHeartbeat is Heartbeat without waiting. done must not block.
func (c *Coordinator) SendHeartbeat(ctx context.Context, caller Caller, b lease.Beat, joined epoch.Generation, done func(a lease.Answer, anew bool, err error)) {
	c.cfg.Engine.SendBeat(b, func(a lease.Answer, err error) {
		switch {
		case err != nil:
			done(lease.Answer{}, false, err)
		case a.Code == lease.Renewed && !isAheadOfStore(b, a):
			done(c.finishHeartbeat(ctx, caller, b, joined, a))
		default: // it may need the store, and other heartbeats must not wait for that
			go func(a lease.Answer) { done(c.finishHeartbeat(ctx, caller, b, joined, a)) }(a)
		}
	})
}

func isAheadOfStore(b lease.Beat, a lease.Answer) bool {
	return a.Code == lease.Renewed && a.Version.Before(b.Applied)
}

func (c *Coordinator) finishHeartbeat(ctx context.Context, caller Caller, b lease.Beat, joined epoch.Generation, a lease.Answer) (lease.Answer, bool, error) {
	if a.Reason == lease.NodeRevoked {
		a.Detail = c.revocationReason(ctx, caller)
		return a, false, nil
	}
	if isAheadOfStore(b, a) {
		c.metrics.ahead.Inc()
		c.cfg.Log.Error("node reports a set ahead of the store", zap.String("node", caller.Node),
			zap.Uint64("applied", b.Applied.Version), zap.Uint64("stored", a.Version.Version))
		return lease.Answer{}, true, c.endSessionAheadOfStore(ctx, b)
	}
	return a, a.Code == lease.Renewed && a.Version.Generation > joined, nil
}

// endSessionAheadOfStore ends a session that is ahead of the store. The receipts of its node may never
// raise the generation of the sets: they can be older, or of a domain. The node would stay ahead for ever.
func (c *Coordinator) endSessionAheadOfStore(ctx context.Context, b lease.Beat) error {
	_, _, err := c.core.Do(ctx, decide.Command{Action: decide.Outdate(b.Session, b.Nonce)})
	return err
}

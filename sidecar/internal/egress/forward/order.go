package forward

import (
	"context"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// This file keeps the connections of one listener in the order of their arrival. The connect of a caller returns
// before the sidecar has dialled, so its next connection could otherwise reach the provider first.

const (
	// maxDialTurn limits the turn of a scope that is no device. A pool of connections to a distant server must not
	// wait for one round trip after another.
	maxDialTurn = 5 * time.Millisecond
	// maxWriteTurn limits how long a turn lasts after the dial.
	maxWriteTurn = time.Second
)

// awaitTurn also reports whether a caller that has closed counts as one that has timed out. A command to a device may
// close at once, so only an outage makes it too late. A slow disk or a long queue does not.
func (c *connection) awaitTurn(hadOutage bool) (mayHaveTimedOut bool, _ error) {
	isLate := func() bool { return egress.MayHaveTimedOut(c.f.cfg.Clock, c.arrived) }
	wasLate := isLate()
	if err := c.dest.turn.Await(c.ctx); err != nil {
		return false, err
	}
	if c.dest.turn == nil || !c.dest.admitsClosedCaller() {
		return wasLate, nil
	}
	if c.permit.Check().MayWait() { // an outage has begun meanwhile
		hadOutage = true
		if err := c.guard.AwaitCertainty(); err != nil {
			return false, err
		}
	}
	return hadOutage && isLate(), nil
}

// dialAndEndTurn follows Turn.Await. If the caller has sent data by then, the turn lasts until the first write,
// because a provider may serve its connections side by side.
func (f *Forwarder) dialAndEndTurn(ctx context.Context, caller socketConn, w destination, control socketControl) (socketConn, error) {
	if w.turn == nil {
		return w.dial(ctx, control)
	}
	if w.hold.Scope.Kind() != scope.Device {
		w.turn.EndAfter(f.cfg.Clock, maxDialTurn)
	}
	provider, err := w.dial(ctx, control)
	if err == nil && delivery.CountUnread(caller) > 0 {
		w.turn.EndAfter(f.cfg.Clock, maxWriteTurn)
	} else {
		w.turn.End()
	}
	return provider, err
}

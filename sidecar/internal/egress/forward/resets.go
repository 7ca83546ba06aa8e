package forward

import (
	"context"

	"github.com/forgeyard/concurrency/sidecar/internal/delivery"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// This file tells one side of a connection that the other one has gone. Otherwise a server would go on with the work of
// a dead client. The outcome is that of a connection which the job has left while the provider was still there.

// CloseWrite passes on how the caller's half has ended.
func (p providerMarker) CloseWrite() error {
	c := p.link
	if c.callerEnd.WasReset() && !c.observer.awaitsProviderClose() {
		c.resetProvider()
		return nil
	}
	go c.resetProviderWhenCallerIsGone()
	return p.socketConn.CloseWrite()
}

// resetProviderWhenCallerIsGone lets the provider respond first, because that can make the outcome known.
func (c *connection) resetProviderWhenCallerIsGone() {
	if c.callerEnd.AwaitPeerGone() && !c.isAttached.Load() { // the end of an attached process is followed apart
		c.observer.awaitResponse()
		c.resetProvider()
	}
}

// resetProvider first waits until the provider has all that the caller had sent.
func (c *connection) resetProvider() {
	delivery.AwaitAcked(c.ctx, c.f.cfg.Clock, c.provider)
	isEndingAnyway := delivery.HasPeerClosed(c.provider) || c.wasHungUp.Load() || c.stopped.Load()
	if c.ctx.Err() == nil && !isEndingAnyway {
		c.lingered.Store(true)
		c.resetBothSides()
	}
}

// CloseWrite passes on the clean end of the provider's half.
func (r *readMarker) CloseWrite() error {
	if r.link.dest.network != "unix" {
		go r.link.resetCallerWhenProviderIsGone()
	}
	return r.socketConn.CloseWrite()
}

// resetCallerWhenProviderIsGone ends the caller's half, as if the caller had closed it.
func (c *connection) resetCallerWhenProviderIsGone() {
	if !c.providerEnd.AwaitPeerGone() {
		return
	}
	c.observer.holdBackHangUp()
	delivery.AwaitAcked(c.ctx, c.f.cfg.Clock, c.caller)
	if c.ctx.Err() == nil && !c.observer.hasCallerClosed() {
		egress.ResetConn(c.caller)
	}
}

// awaitCallerHasData keeps a reset from dropping what the provider had sent before it, unless the caller is very slow.
func (c *connection) awaitCallerHasData() {
	ctx, cancel := context.WithTimeout(c.ctx, goodbyeTimeout-lastDataTime)
	defer cancel()
	delivery.AwaitAcked(ctx, c.f.cfg.Clock, c.caller)
}

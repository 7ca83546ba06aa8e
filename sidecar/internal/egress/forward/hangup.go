package forward

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// closeAtRelease first gives an ssh client a moment to close by itself. A trap may just have told a tunnel to end,
// and the client for a bastion ends after the one that has started it.
func (c *connection) closeAtRelease() {
	caller := c.cancelIfNotAccepted()
	switch {
	case caller == nil:
	case c.observer.hasSSHSession() && !egress.HasPeerClosed(caller):
		go func() {
			c.observer.awaitGoodbye()
			c.hangUpAtRelease(caller)
		}()
	default:
		c.hangUpAtRelease(caller)
	}
}

// awaitSSHGoodbye gives that moment at the release of a lease that is not the last one.
func (c *connection) awaitSSHGoodbye(released gate.Permit) {
	if c.hasOpenSSHOf(released) {
		c.observer.awaitGoodbye()
	}
}

// hasOpenSSHOf reports whether the client still has an ssh session that began under a lease. An older session, such
// as a tunnel, is the work of another part of the job.
func (c *connection) hasOpenSSHOf(lease gate.Permit) bool {
	isOpen := c.observer.hasSSHSession() && !egress.HasPeerClosed(c.loadCaller())
	return isOpen && slices.Contains(c.firstLeases, lease)
}

// hangUpAtRelease gives the provider a moment to end its half.
func (c *connection) hangUpAtRelease(caller socketConn) {
	wasClosedByJob := c.observer.isEndedByJob() || egress.HasPeerClosed(caller)
	c.releasedSSH.Store(!wasClosedByJob && c.observer.hasSSHSession())
	if !wasClosedByJob && c.observer.hasRequest() {
		c.interrupted.Store(true)
	}
	c.permit.HangUpAtRelease(c.ctx, c.f.cfg.Clock, caller, func() {
		if !c.isDelivered() || egress.HasUnreadData(caller) {
			c.interrupted.Store(true)
		}
		c.lingered.Store(wasClosedByJob)
		c.resetBothSides()
	})
}

// closeAtStop ends a connection that its job may still use.
func (c *connection) closeAtStop() {
	caller := c.cancelIfNotAccepted()
	if caller == nil {
		return
	}
	c.stopped.Store(!c.observer.hasCallerClosed())
	egress.HangUp(c.ctx, c.f.cfg.Clock, caller, func() {
		c.stopped.Store(true) // The job may have closed it, but the provider has not.
		c.resetBothSides()
	})
}

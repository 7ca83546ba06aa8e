package uplink

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/sidecar/keeper"
)

func (u *Uplink) currentConn() *conn {
	u.mu.Lock()
	defer u.mu.Unlock()
	return u.current
}

// markJoining makes requests wait for setCurrentConn instead of failing: the keeper sends as soon
// as it has the session. The current connection takes no more of them, because that session may be a new one.
func (u *Uplink) markJoining() {
	if u.currentConn() != nil {
		u.closeFormerConn()
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	u.joining = true
	if u.current != nil {
		u.former = u.current
		u.current = nil
	}
}

// cancelJoining undoes markJoining, if a registration came that far. The keeper has no usable session then.
func (u *Uplink) cancelJoining() {
	u.mu.Lock()
	wasJoining := u.joining
	hadConn := u.former != nil
	u.mu.Unlock()
	if !wasJoining {
		return
	}
	u.closeFormerConn()
	u.setCurrentConn(nil)
	if hadConn {
		u.cfg.Registrar.Disconnected()
	}
}

func (u *Uplink) setCurrentConn(c *conn) {
	u.mu.Lock()
	defer u.mu.Unlock()
	u.current = c
	u.joining = false
	u.notifyChangedLocked()
}

func (u *Uplink) notifyChangedLocked() {
	close(u.changed)
	u.changed = make(chan struct{})
}

// takeFormerConn returns the former connection or nil, and forgets it.
func (u *Uplink) takeFormerConn() *conn {
	u.mu.Lock()
	defer u.mu.Unlock()
	former := u.former
	u.former = nil
	return former
}

// closeFormerConn fails what is still in flight there. Its commands are then sent on the current connection.
func (u *Uplink) closeFormerConn() {
	if former := u.takeFormerConn(); former != nil {
		former.closeWithError(errStreamEnded)
	}
}

// dropClosedConn forgets a current connection that has ended, and goes back to the former one if that still
// works. It reports whether there is a connection.
func (u *Uplink) dropClosedConn() bool {
	c := u.currentConn()
	if c == nil || !c.isClosed() {
		return c != nil
	}
	former := u.takeFormerConn()
	if former != nil && !former.isClosed() && former.session == c.session {
		u.setCurrentConn(former)
		return true
	}
	if former != nil {
		former.closeWithError(errStreamEnded)
	}
	u.setCurrentConn(nil)
	u.cfg.Registrar.Disconnected()
	return false
}

func (u *Uplink) closeAllConns() {
	u.closeFormerConn()
	if c := u.currentConn(); c != nil {
		c.closeWithError(errStreamEnded)
	}
}

// Reregister implements keeper.Link. The next stream is one of a new
// connection, which shows the certificate of that moment.
func (u *Uplink) Reregister() { u.closeAllConns() }

// Address is the replica that is connected; empty when none is.
func (u *Uplink) Address() string {
	c := u.currentConn()
	if c == nil || c.isClosed() {
		return ""
	}
	return c.addr
}

// awaitConn returns the registered connection. It waits for one if wait is set, or if a
// registration is about to complete.
func (u *Uplink) awaitConn(ctx context.Context, wait bool) (*conn, error) {
	for {
		u.mu.Lock()
		c := u.current
		changed := u.changed
		joining := u.joining
		u.mu.Unlock()
		if c != nil && !c.isClosed() { // one that has ended is still there until Run has seen it
			return c, nil
		}
		if !wait && !joining {
			return nil, keeper.ErrUnreachable
		}
		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: %w", keeper.ErrUnreachable, ctx.Err())
		case <-changed:
		}
	}
}

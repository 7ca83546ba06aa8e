package forward

import (
	"sync/atomic"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// activityConn is the provider's side of a connection. It tells a stop of the sidecar whose the connection is, and
// when it has last carried data.
type activityConn struct {
	socketConn
	clock    clock.Clock
	dest     destination
	permit   *egress.Permit // nil: the provider is read-only
	activeAt atomic.Int64   // a boottime.Instant
}

// trackActivity shows the connection to a stop until untrack is called.
func (f *Forwarder) trackActivity(provider socketConn, w destination, permit *egress.Permit) (_ socketConn, untrack func()) {
	c := &activityConn{socketConn: provider, clock: f.cfg.Clock, dest: w, permit: permit}
	c.noteActivity()
	return c, f.cfg.Pending.AddConnection(c)
}

func (c *activityConn) noteActivity() { c.activeAt.Store(int64(c.clock.Boot())) }

func (c *activityConn) Read(b []byte) (int, error) {
	defer c.noteActivity()
	return c.socketConn.Read(b)
}

func (c *activityConn) Write(b []byte) (int, error) {
	defer c.dest.turn.End()
	c.noteActivity()
	return c.socketConn.Write(b)
}

// ReadState implements egress.Connection.
func (c *activityConn) ReadState() egress.ConnectionState {
	if egress.HasUnackedBytes(c.socketConn) { // a slow device is still reading an upload
		c.noteActivity()
	}
	return egress.ConnectionState{
		Caller:   c.dest.callerKey(),
		Holds:    c.listHolds(),
		IsFenced: c.permit != nil,
		QuietFor: c.clock.Boot().Sub(boottime.Instant(c.activeAt.Load())),
	}
}

func (c *activityConn) listHolds() []ownership.Key {
	if c.permit == nil {
		return []ownership.Key{c.dest.hold.Key}
	}
	var keys []ownership.Key
	for _, lease := range c.permit.Leases() {
		keys = append(keys, lease.Key())
	}
	return keys
}

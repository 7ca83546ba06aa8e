package uplink

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/tunnel"
)

var (
	// errHeartbeatTimeout is for a replica that is connected and does not respond: it is paused,
	// or its store is slow.
	errHeartbeatTimeout = errors.New("a heartbeat timed out")
	// errNoRenewals is for a replica that responds, but renews nothing.
	errNoRenewals = errors.New("no heartbeat was renewed for too long")
)

// maxTimeoutFactor bounds how much the timeouts grow after replicas were too slow. When all are
// slow, failing over makes them slower (FC-41).
const maxTimeoutFactor = 8

// scaleTimeout multiplies d by the current timeout factor.
func (u *Uplink) scaleTimeout(d time.Duration) time.Duration {
	return d * time.Duration(max(u.timeoutFactor.Load(), 1))
}

// doubleTimeoutFactor gives the next replica more time, after one was too slow.
func (u *Uplink) doubleTimeoutFactor() {
	u.timeoutFactor.Store(min(2*max(u.timeoutFactor.Load(), 1), maxTimeoutFactor))
}

// markSlow makes Run try the next replica. The connection stays in use until that has a session, because
// all replicas may be slow.
func (u *Uplink) markSlow(c *conn, why error) {
	if c.isSlow.Swap(true) {
		return
	}
	u.doubleTimeoutFactor()
	select {
	case c.slowness <- why:
	default:
	}
}

// hasPromptConn reports whether the current connection needs no replacement any more.
func (u *Uplink) hasPromptConn() bool {
	c := u.currentConn()
	return c != nil && !c.isClosed() && !c.isSlow.Load()
}

// awaitSlownessOrEnd blocks until the current connection needs a replacement, and returns why.
func (u *Uplink) awaitSlownessOrEnd() error {
	c := u.currentConn()
	select {
	case why := <-c.slowness:
		return why
	case <-c.done:
		return c.closeReason()
	}
}

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.Is(err, context.DeadlineExceeded) || (errors.As(err, &timeout) && timeout.Timeout())
}

// maxHandshakeTimeout bounds the scaled timeouts of a tunnel.
const maxHandshakeTimeout = 10 * time.Second

func (u *Uplink) tunnelOptions() tunnel.Options {
	o := u.cfg.Tunnel
	for _, d := range []*time.Duration{&o.HandshakeTimeout, &o.WriteTimeout} {
		*d = max(*d, min(u.scaleTimeout(*d), maxHandshakeTimeout))
	}
	return o
}

// sendTimedHeartbeat judges the replica by its response, even if ctx ends first. The keeper can give a heartbeat
// up sooner than a scaled timeout passes, so the replica would otherwise never be left.
func (u *Uplink) sendTimedHeartbeat(ctx context.Context, c *conn, f *pb.UpFrame) (*pb.DownFrame, error) {
	answered := u.startHeartbeatTimer(c)
	reply := make(chan *pb.DownFrame, 1)
	err := c.enqueueFrame(ctx, f, func(down *pb.DownFrame) {
		renewed := down.GetHeartbeat() != nil
		answered(renewed)
		if down != nil { // otherwise the stream has ended, and c is locked
			u.failOverIfNotRenewing(c, renewed)
		}
		reply <- down
		if renewed && c == u.currentConn() {
			u.closeFormerConn()
		}
	})
	if err != nil {
		answered(false)
		return nil, err
	}
	return awaitResponse(ctx, reply)
}

// startHeartbeatTimer marks the connection as slow unless the returned function is called in time.
func (u *Uplink) startHeartbeatTimer(c *conn) (answered func(renewed bool)) {
	if u.cfg.HeartbeatTimeout <= 0 {
		return func(bool) {}
	}
	began := u.cfg.Clock.Boot()
	timer := u.cfg.Clock.NewTimer(u.scaleTimeout(u.cfg.HeartbeatTimeout))
	done := make(chan struct{})
	go func() {
		defer timer.Stop()
		select {
		case <-timer.C():
			select {
			case <-done: // it has answered, and this goroutine came late
			default:
				u.markSlow(c, errHeartbeatTimeout)
			}
		case <-done:
		case <-c.done:
		}
	}()
	return func(renewed bool) {
		close(done)
		if renewed && u.cfg.Clock.Boot().Sub(began) < u.cfg.HeartbeatTimeout {
			u.timeoutFactor.Store(1)
			c.isSlow.Store(false)
		}
	}
}

// failOverIfNotRenewing tries another connection if this one has renewed nothing for too long. It does so
// even with one address, which may be a load balancer or a name for several replicas. It first waits, because
// the replica does respond: after a Postgres outage of a few seconds, staying is faster.
func (u *Uplink) failOverIfNotRenewing(c *conn, served bool) {
	now := u.cfg.Clock.Boot()
	c.mu.Lock()
	if served {
		c.lastRenewed = now
	}
	silent := now.Sub(c.lastRenewed)
	c.mu.Unlock()
	if u.cfg.HeartbeatTimeout > 0 && silent >= u.scaleTimeout(2*u.cfg.HeartbeatTimeout) {
		u.markSlow(c, errNoRenewals)
	}
}

// overloadError says that a replica is overloaded.
type overloadError struct {
	cause      error
	retryAfter time.Duration
}

func (e *overloadError) Error() string { return e.cause.Error() }

func (e *overloadError) Unwrap() error { return e.cause }

// maxRetryAfter bounds the delay that a replica may ask for.
const maxRetryAfter = 30 * time.Second

// overloadBackoff returns the pause before the next attempt: what the replica asked for, plus up to
// as much jitter, so that rejected nodes do not all retry together (FC-41).
func overloadBackoff(err error, pause time.Duration) time.Duration {
	overload, ok := errors.AsType[*overloadError](err)
	if !ok || overload.retryAfter <= 0 {
		return pause
	}
	asked := min(overload.retryAfter, maxRetryAfter)
	return max(pause, asked+rand.N(asked))
}

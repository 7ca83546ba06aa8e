package forward

import (
	"context"
	"crypto/sha256"
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

const dialTimeout = 10 * time.Second

// conn is what TCP and unix sockets have in common.
type conn interface {
	net.Conn
	syscall.Conn
	CloseRead() error
	CloseWrite() error
}

// abrupt makes the other end see an error when c is closed, also by the kernel
// after this process was killed: a clean end would look like an answer. A unix
// socket has no such thing.
func abrupt(c conn) { egress.SetLinger(c, 0) }

// orderly takes that back.
func orderly(c conn) { egress.SetLinger(c, -1) }

// parting is a caller that sees the end of the provider's half in order.
type parting struct{ conn }

// CloseWrite implements egress.Duplex.
func (p parting) CloseWrite() error {
	orderly(p.conn)
	return p.conn.CloseWrite()
}

// reset closes a connection that did not end in order.
func reset(c conn) {
	abrupt(c)
	c.Close()
}

// connection is one of a holder to a provider: one effect, from the dial to the
// end of both halves.
type connection struct {
	f      *Forwarder
	way    way
	permit gate.Permit
	caller conn
	ctx    context.Context // ends with the connection
	cancel context.CancelFunc

	written int64 // to the provider

	mu       sync.Mutex
	provider conn // nil before the dial has ended
}

// serve carries one connection: whose is it, admission, intent, dial, both
// halves, outcome.
func (f *Forwarder) serve(caller conn, w way) {
	if len(w.targets) > 0 {
		asked, to, refused := w.target(caller.(*net.TCPConn), f.cfg.Clock.Now())
		if caller, w = asked, to; refused != nil {
			f.refuse(w, refused)
			w.deny(caller, refused)
			return
		}
	}
	if w.take != nil {
		f.hand(caller, w)
		return
	}
	defer caller.Close()
	abrupt(caller)
	permit, refused := f.admit(caller, w)
	if refused != nil {
		f.refuse(w, refused)
		w.deny(caller, refused)
		return
	}
	life, _, refused := f.effects.Begin(permit, w.effect(), egress.RetryPolicy{})
	if refused != nil {
		w.deny(caller, refused)
		return
	}
	defer life.Done()
	c := &connection{f: f, way: w, permit: permit, caller: caller}
	state, reason := c.outcome(c.run())
	life.End(state, reason, 0, zap.Int64("sent_bytes", c.written))
}

// effect is a connection as it is recorded.
func (w way) effect() effect.Effect {
	return effect.Effect{Provider: w.provider, Operation: "connect", Safety: effect.ManualOnly, Digest: sha256.Sum256([]byte(w.address))}
}

// hand passes a connection of the holder's user to the Take function of the provider.
func (f *Forwarder) hand(caller conn, w way) {
	if refused := w.known(caller); refused != nil {
		f.refuse(w, refused)
		w.deny(caller, refused)
		return
	}
	w.welcome(caller)
	w.take(w.key, caller)
}

// admit lets the holder's own user in, while the hold is owned.
func (f *Forwarder) admit(caller conn, w way) (gate.Permit, *gate.Refusal) {
	if refused := w.known(caller); refused != nil {
		return gate.Permit{}, refused
	}
	return f.cfg.Gate.Admit(w.key)
}

// known refuses everybody but the holder's user, and root.
func (w way) known(caller conn) *gate.Refusal {
	uid, err := egress.CallerUID(caller)
	if err != nil {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: err.Error()}
	}
	if uid != w.uid && uid != 0 {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "the caller is another user than the holder"}
	}
	return nil
}

// refuse records a connection that was not let through: its caller gets a reset, which says
// nothing.
func (f *Forwarder) refuse(w way, why *gate.Refusal) {
	if why.Term.Scope.IsZero() {
		why.Term = f.cfg.Gate.Term(w.key)
	}
	f.effects.Refuse(w.effect(), why)
}

// run returns when both halves have ended, nil when they did in order.
func (c *connection) run() error {
	c.ctx, c.cancel = context.WithCancel(context.Background())
	defer c.cancel()
	defer egress.DeadlineGuard{Gate: c.f.cfg.Gate, Clock: c.f.cfg.Clock, Switch: c.f.cfg.Standstill}.Guard(c.permit, c.cut).Release()
	defer c.f.cfg.Gate.OnRelease(c.way.key, c.hangUp)()
	defer context.AfterFunc(c.f.ending, c.hangUp)()
	if err := c.dial(); err != nil {
		c.way.deny(c.caller, c.way.unreachable(err))
		return err
	}
	defer c.provider.Close()
	c.way.welcome(c.caller)
	return c.carry()
}

// dial connects once; the third look is in it, as close to the kernel as it
// can be.
func (c *connection) dial() error {
	control := egress.ResetOnClose(c.f.cfg.TTL)
	d := net.Dialer{Timeout: dialTimeout, FallbackDelay: -1, Control: func(network, address string, raw syscall.RawConn) error {
		if refused := c.permit.Check(); refused != nil {
			return refused
		}
		if len(c.way.targets) > 0 { // the name was allowed; what it leads to, its owner says
			if err := c.way.reachable(address); err != nil {
				return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: err.Error()}
			}
		}
		return control(network, address, raw)
	}}
	up, err := d.DialContext(c.ctx, c.way.network, c.way.address)
	if err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.provider = up.(conn)
	if c.ctx.Err() != nil { // cut meanwhile
		c.provider.Close()
		return net.ErrClosed
	}
	return nil
}

// cut ends both halves at once. The provider gets a reset, and nothing that the
// kernel had buffered (FC-102).
func (c *connection) cut() {
	c.cancel()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.provider != nil {
		c.provider.Close()
	}
	reset(c.caller)
}

// hangUp asks both sides to end.
func (c *connection) hangUp() { egress.HangUp(c.ctx, c.f.cfg.Clock, c.caller, c.cut) }

// carry moves bytes both ways, to the end of both halves.
func (c *connection) carry() error {
	written, err := egress.CopyDuplex(c.ctx, c.f.cfg.Clock, parting{c.caller}, c.provider, c.permit, c.cut)
	c.written = written
	return egress.WaitDelivered(c.ctx, c.f.cfg.Clock, c.provider, err)
}

// outcome judges the end of a connection.
func (c *connection) outcome(err error) (effect.State, string) {
	var refused *gate.Refusal
	switch {
	case errors.Is(err, egress.ErrClosedWithoutResponse):
		return effect.Unknown, "the provider ended it without an answer"
	case err == nil:
		return effect.Succeeded, ""
	case c.written == 0 && errors.As(err, &refused):
		return effect.Failed, "not-sent: " + string(refused.Code)
	case c.written == 0:
		return effect.Failed, "not-sent: " + egress.Cause(err)
	}
	return effect.Unknown, "did not end in order: " + egress.Cause(err)
}

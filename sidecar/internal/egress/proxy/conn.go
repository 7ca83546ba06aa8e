package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

// fenced is an upstream connection whose writes are checked: the first one of
// a call as an admission, the later ones against the hard deadline.
type fenced struct {
	net.Conn              // TLS where the provider has it
	raw      http1.Socket // what linger is set on

	mu      sync.Mutex // one write, or one look at what was written
	permit  *gate.Permit
	stage   stage
	written int64 // of the present call
	hungUp  bool  // the provider has closed the connection: its answer may have come before that
	refusal *gate.Refusal
}

// stage says what a write to a connection belongs to. HTTP/2 writes of its own
// before a call and beside it.
type stage int

const (
	calling stage = iota // the next write begins a call
	opening              // the connection's own: no call has begun
	heading              // the head of a call may be in any write
	running              // the head of the call has left
	carried              // it has become a tunnel
)

// Write implements net.Conn: the third check, as close to the kernel as it can
// be. A provider may answer and close the connection before it has read the whole
// request. A failed write would end the call and lose that answer, so only reads
// report such an end.
func (f *fenced) Write(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.permit == nil {
		return 0, errors.New("proxy: write without a permit")
	}
	check := f.permit.Check
	if f.stage >= running {
		check = f.permit.CheckRunning
	}
	if refused := check(); refused != nil {
		f.refusal = refused
		f.raw.Close() // linger 0: what the kernel still has is dropped
		return 0, refused
	}
	if f.hungUp {
		return len(b), nil
	}
	n, err := f.Conn.Write(b)
	if f.stage != opening {
		f.written += int64(n)
	}
	if f.stage == calling {
		f.stage = running
	}
	if f.written > 0 && f.stage != carried && egress.IsHungUp(err) {
		f.hungUp = true
		return len(b), nil
	}
	return n, err
}

// CloseWrite ends our half of a tunnel.
func (f *fenced) CloseWrite() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

// at moves the call on.
func (f *fenced) at(s stage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stage = s
}

// begin binds the connection to one call.
func (f *fenced) begin(p gate.Permit) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.permit, f.stage, f.written, f.refusal = &p, calling, 0, nil
}

// end takes the call off again: nothing more is written under it. It reports whether another call
// may have the connection.
func (f *fenced) end() (usable bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.permit = nil
	return !f.hungUp
}

// verdict ends a call that has no answer and says what became of its writes.
// It cuts first, which ends a write that is under way, and then waits for it:
// a look beside it could find "nothing was sent" a moment too early.
func (f *fenced) verdict() (written int64, refused *gate.Refusal) {
	f.cut()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.permit = nil
	return f.written, f.refusal
}

// cut resets the connection: the peer gets a RST, and nothing that the kernel
// had buffered (FC-102).
func (f *fenced) cut() { f.raw.Close() }

// settled lets the kernel close in order: everything was answered.
func (f *fenced) settled() { egress.SetLinger(f.raw, -1) }

// DialFunc opens a connection.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// or returns f, or the function of d if f is nil.
func (f DialFunc) or(d *net.Dialer) DialFunc {
	if f == nil {
		return d.DialContext
	}
	return f
}

// dialer makes connections to one provider.
type dialer struct {
	connect DialFunc
	tls     *tls.Config // nil: plain
}

const dialTimeout = 10 * time.Second

func newDialer(cfg Config) dialer {
	return dialer{connect: cfg.Dial.or(&net.Dialer{Timeout: dialTimeout, Control: egress.ResetOnClose(cfg.TTL)})}
}

// dial connects, with the TLS handshake done: bytes of the handshake are no
// bytes of the call.
func (d dialer) dial(ctx context.Context, addr string) (conn net.Conn, raw http1.Socket, err error) {
	if conn, err = d.connect(ctx, "tcp", addr); err != nil {
		return nil, nil, err
	}
	if raw = conn.(http1.Socket); d.tls == nil {
		return raw, raw, nil
	}
	secure := tls.Client(raw, d.tls)
	if err := secure.HandshakeContext(ctx); err != nil {
		raw.Close()
		return nil, nil, err
	}
	return secure, raw, nil
}

package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

// fencedConn is an upstream connection that checks each write to its socket. The first write of
// a call must pass admission, and the later ones must come before the hard deadline. A call that only
// reads from the provider is not checked.
type fencedConn struct {
	net.Conn              // TLS where the provider has it
	raw      http1.Socket // what linger is set on
	// waitsInPlace is true for a call that cannot be sent again, so that its head has to wait on this connection.
	waitsInPlace bool

	guard       atomic.Pointer[egress.GuardedConn] // of the present mutation; or nil
	keepsSocket atomic.Bool                        // Close only ends reads and writes, so that the send queue can still be asked

	mu      sync.Mutex // held during a write, and to read written
	permit  *egress.Permit
	isRead  bool // the present call needs no permit
	stage   writeStage
	written int64 // of the present call
	hungUp  bool  // the provider has closed the connection, possibly after a response
	refusal *gate.Refusal
}

// writeStage says what a write to a connection belongs to. HTTP/2 also writes its own frames,
// before and during a call.
type writeStage int

const (
	stageFirstWrite writeStage = iota // the next write begins a call
	stageHandshake                    // the connection's own: no call has begun
	stageHeaders                      // the head of a call may be in any write
	stageBody                         // the head of the call has left
	stageTunnel                       // it has become a tunnel
)

// Write implements net.Conn. It makes the gate's third check, as close to the kernel as it can be.
//
// A provider may respond and close the connection before it has read the whole request. A failed write
// would end the call and lose that response, so only reads report such an end.
func (f *fencedConn) Write(b []byte) (int, error) {
	guard, stage := f.guard.Load(), f.loadStage()
	if guard == nil || stage == stageTunnel { // a tunnel asks the guard itself
		return f.writeChecked(b)
	}
	if stage == stageBody { // before that, a refused request can still wait as a whole
		if err := guard.AwaitCertainty(); err != nil {
			return 0, err
		}
	}
	for {
		n, err := f.writeGuarded(guard, b)
		if !errors.Is(err, errHeadWaits) {
			return n, err
		}
		if err := guard.AwaitCertainty(); err != nil {
			return 0, err
		}
	}
}

// errHeadWaits says that nothing was written, and the write has to be repeated when the hold is confirmed.
var errHeadWaits = errors.New("proxy: the head of the call waits for a confirmation")

func (f *fencedConn) writeGuarded(guard *egress.GuardedConn, b []byte) (int, error) {
	guard.BeginWrite(f.raw)
	defer guard.EndWrite()
	return f.writeChecked(b)
}

func (f *fencedConn) writeChecked(b []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	err := f.checkWriteLocked()
	if err != nil {
		return 0, err
	}
	if f.hungUp {
		return len(b), nil
	}
	n, err := f.Conn.Write(b)
	if f.stage != stageHandshake {
		f.written += int64(n)
	}
	if f.stage == stageFirstWrite {
		f.stage = stageBody
	}
	if refused, isRefused := errors.AsType[*gate.Refusal](err); isRefused { // after a wait for the provider
		f.refusal = refused
		f.raw.Close()
	}
	mayHaveResponded := f.written > 0 && f.stage != stageTunnel
	if mayHaveResponded && egress.IsHungUp(err) {
		f.hungUp = true
		return len(b), nil
	}
	return n, err
}

// checkWriteLocked resets the connection if the gate refuses the write.
func (f *fencedConn) checkWriteLocked() error {
	if f.isRead {
		return nil
	}
	if f.permit == nil {
		return errors.New("proxy: write without a permit")
	}
	check := f.permit.Check
	if f.stage >= stageBody {
		check = f.permit.CheckRunning
	}
	refused := f.permit.PrepareWrite()
	if refused == nil {
		refused = check()
	}
	cannotBeRepeated := f.waitsInPlace || f.written > 0 // a long head takes several writes
	canWait := cannotBeRepeated && refused.MayWait()
	switch {
	case refused == nil:
		return nil
	case canWait && f.stage == stageHandshake: // it changes nothing, and the head is checked again
		return nil
	case canWait && f.stage == stageHeaders:
		return errHeadWaits
	}
	f.refusal = refused
	f.raw.Close() // linger 0: what the kernel still has is dropped
	return refused
}

func (f *fencedConn) endGuardedWrites() {
	if guard := f.guard.Load(); guard != nil {
		guard.EndWrites()
	}
}

func (f *fencedConn) Close() error {
	f.endGuardedWrites()
	if f.keepsSocket.Load() {
		f.stopWrites()
		return nil
	}
	return f.Conn.Close()
}

// stopWrites ends a running read or write, and returns when nothing more can enter the send queue.
func (f *fencedConn) stopWrites() {
	_ = f.raw.SetDeadline(time.Unix(1, 0)) // in the past; a closed socket needs none
	f.unbindPermit()
}

var _ egress.Duplex = (*fencedConn)(nil)

// CloseWrite ends our half of a tunnel.
func (f *fencedConn) CloseWrite() error {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.Conn.(interface{ CloseWrite() error }).CloseWrite()
}

func (f *fencedConn) loadStage() writeStage {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.stage
}

func (f *fencedConn) setStage(s writeStage) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.stage = s
}

func (f *fencedConn) bindPermit(p *egress.Permit) { f.beginCall(p) }

func (f *fencedConn) bindRead() { f.beginCall(nil) }

// beginCall takes nil for a read.
func (f *fencedConn) beginCall(p *egress.Permit) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.guard.Store(nil)
	f.permit = p
	f.isRead = p == nil
	f.stage = stageFirstWrite
	f.written = 0
	f.refusal = nil
}

// unbindPermit makes further writes fail. It reports whether another call may use the connection.
func (f *fencedConn) unbindPermit() (usable bool) {
	f.endGuardedWrites()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.permit = nil
	f.isRead = false
	return !f.hungUp
}

// abortAndCountWrites ends a call that has no response. It resets the connection first, which ends
// a running write, and then waits for that write. Otherwise it could wrongly report that nothing
// was sent.
func (f *fencedConn) abortAndCountWrites() (written int64, refused *gate.Refusal) {
	f.reset()
	f.endGuardedWrites()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.permit = nil
	return f.written, f.refusal
}

// reset sends the peer a RST. The kernel drops what it had buffered, which could otherwise arrive after the
// end of the lease (FC-102).
func (f *fencedConn) reset() { f.raw.Close() }

// enableCleanClose turns linger 0 off. Call it only when the send queue is empty.
func (f *fencedConn) enableCleanClose() { egress.SetLinger(f.raw, -1) }

// enableReset turns linger 0 on, and reports whether that has worked.
func (f *fencedConn) enableReset() bool {
	socket, ok := f.raw.(egress.Lingerer)
	return ok && socket.SetLinger(0) == nil
}

type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// orDefault returns f, or the function of d if f is nil.
func (f DialFunc) orDefault(d lookup.Dialer) DialFunc {
	if f == nil {
		return d.DialContext
	}
	return f
}

// dialer makes connections to one provider.
type dialer struct {
	connect DialFunc
	tls     *tlsClient // nil: plain
}

const dialTimeout = 10 * time.Second

// dial also completes the TLS handshake, so that its bytes do not count as bytes of the call.
func (d dialer) dial(ctx context.Context, addr string) (conn net.Conn, raw http1.Socket, err error) {
	connect := func(ctx context.Context, network, addr string) (net.Conn, error) {
		c, err := d.connect(ctx, network, addr)
		return egress.Pace(c), err
	}
	if d.tls != nil {
		connect = d.tls.wrapDial(connect, alpnHTTP1)
	}
	conn, err = connect(ctx, "tcp", addr)
	if err != nil {
		return nil, nil, err
	}
	if secure, ok := conn.(*tls.Conn); ok {
		return conn, secure.NetConn().(http1.Socket), nil
	}
	return conn, conn.(http1.Socket), nil
}

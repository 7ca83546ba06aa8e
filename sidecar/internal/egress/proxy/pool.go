package proxy

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Bounds of the idle connections to one provider.
const (
	maxIdle    = 256
	maxIdleAge = 5 * time.Second // below what servers commonly allow
)

// minSweepPause lets connections that expire at almost the same time share one timer.
const minSweepPause = 50 * time.Millisecond

// leaderReuseWithin is the default of Provider.ReuseWithin for the writes of a Kubernetes controller.
const leaderReuseWithin = time.Second

// pooledConn is one HTTP/1.1 connection to a provider. The reads and mutations of one hold take turns on it. No
// other hold gets it, because some servers remember a login for the connection (NTLM, Negotiate).
type pooledConn struct {
	client         *http1.Conn
	conn           *fencedConn
	hold           ownership.Key // that has opened it
	isResetOnClose bool          // its last call was a mutation
	idleSince      boottime.Instant
	cancelOnCut    func() // removes the callback that closes it at the cut of its hold; or nil
}

// close closes a connection cleanly. It must have no call in flight.
func (l *pooledConn) close() {
	if l.cancelOnCut != nil {
		l.cancelOnCut()
	}
	l.conn.enableCleanClose()
	l.client.Close()
}

// prepareRead lets the next call write without a permit, and end the connection cleanly.
func (l *pooledConn) prepareRead() {
	if l.isResetOnClose {
		l.conn.enableCleanClose()
		l.isResetOnClose = false
	}
	l.conn.bindRead()
}

// prepareMutation reports whether a close resets the connection, as a mutation requires (FC-102).
func (l *pooledConn) prepareMutation() bool {
	return l.isResetOnClose || l.conn.enableReset()
}

// pool keeps idle connections, the newest last.
type pool struct {
	clock clock.Clock

	mu       sync.Mutex
	idle     []*pooledConn
	sweeping bool
}

func anyConn(*pooledConn) bool { return true }

// takeIdle returns the newest usable connection of a hold, or nil.
func (p *pool) takeIdle(hold ownership.Key) *pooledConn { return p.takeRecent(hold, maxIdleAge) }

// takeRecent is takeIdle among the connections that have been idle for less than maxAge. It closes those
// that are not silent.
func (p *pool) takeRecent(hold ownership.Key, maxAge time.Duration) *pooledConn {
	for {
		l := p.popNewest(hold, maxAge)
		if l == nil || l.client.Idle() {
			return l
		}
		l.close()
	}
}

// popNewest returns nil if no connection of the hold has been idle for less than maxAge.
func (p *pool) popNewest(hold ownership.Key, maxAge time.Duration) *pooledConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := p.clock.Boot()
	for i, l := range slices.Backward(p.idle) {
		if now.Sub(l.idleSince) >= maxAge {
			break
		}
		if l.hold == hold {
			return p.removeLocked(i)
		}
	}
	return nil
}

// popOldest returns nil if the pool is empty.
func (p *pool) popOldest() *pooledConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	return p.removeLocked(0)
}

func (p *pool) removeLocked(i int) *pooledConn {
	l := p.idle[i]
	p.idle = slices.Delete(p.idle, i, i+1)
	if l.cancelOnCut != nil {
		l.cancelOnCut()
		l.cancelOnCut = nil
	}
	return l
}

// putRead is put for the connection of a read.
func (p *pool) putRead(l *pooledConn) {
	isUsable := l.conn.unbindPermit()
	if !isUsable {
		l.close()
		return
	}
	p.put(l)
}

// put keeps a connection whose call has ended, or closes it.
func (p *pool) put(l *pooledConn) {
	if !l.client.Reusable() {
		l.close()
		return
	}
	isKept := p.push(l)
	if !isKept {
		l.close()
	}
}

func (p *pool) push(l *pooledConn) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) >= maxIdle {
		return false
	}
	l.idleSince = p.clock.Boot()
	p.idle = append(p.idle, l)
	if !p.sweeping {
		p.sweeping = true
		clock.Repeat(p.clock, maxIdleAge, p.closeExpired) // it ends when the pool is empty
	}
	return true
}

// putFenced is put for the connection of a mutation, whose send queue must be empty. The end of its hold
// closes it, so that a lost hold leaves no connection open (FC-65).
func (p *pool) putFenced(l *pooledConn, g *gate.Gate) {
	isUsable := l.conn.unbindPermit()
	if !isUsable {
		l.close()
		return
	}
	l.isResetOnClose = true
	var cut atomic.Bool
	drop := func() { p.closeMatching(func(idle *pooledConn) bool { return idle == l }) }
	l.cancelOnCut = g.OnCut(l.hold, func() {
		cut.Store(true)
		drop()
	})
	p.put(l)
	if cut.Load() { // the cut may have come before the pool had it
		drop()
	}
}

func (p *pool) closeMatching(match func(*pooledConn) bool) {
	var dropped []*pooledConn
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, func(l *pooledConn) bool {
		if !match(l) {
			return false
		}
		dropped = append(dropped, l)
		return true
	})
	p.mu.Unlock()
	for _, l := range dropped {
		l.close()
	}
}

// closeExpired returns the time until the next connection expires, or 0 if the pool is empty.
func (p *pool) closeExpired() time.Duration {
	now := p.clock.Boot()
	p.closeMatching(func(l *pooledConn) bool { return now.Sub(l.idleSince) >= maxIdleAge })
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sweeping = len(p.idle) > 0
	if !p.sweeping {
		return 0
	}
	return max(p.idle[0].idleSince.Add(maxIdleAge).Sub(now), minSweepPause)
}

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

// pooledConn is one HTTP/1.1 connection to a provider. Reads and mutations take turns on it.
type pooledConn struct {
	client      *http1.Conn
	conn        *fencedConn
	lastPermit  *gate.Permit // nil unless its last call was a mutation
	idleSince   boottime.Instant
	cancelOnCut func() // removes the callback that closes it at the cut of its last hold; or nil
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
	if l.lastPermit != nil {
		l.conn.enableCleanClose()
		l.lastPermit = nil
	}
	l.conn.bindRead()
}

// prepareMutation reports whether a close resets the connection, as a mutation requires (FC-102).
func (l *pooledConn) prepareMutation() bool {
	return l.lastPermit != nil || l.conn.enableReset()
}

// pool keeps idle connections, the newest last.
type pool struct {
	clock clock.Clock

	mu       sync.Mutex
	idle     []*pooledConn
	sweeping bool
}

func anyConn(*pooledConn) bool { return true }

// takeIdle returns the newest usable connection, or nil.
func (p *pool) takeIdle() *pooledConn { return p.takeRecent(maxIdleAge) }

// takeRecent is takeIdle among the connections that have been idle for less than maxAge. It closes those
// that it finds unusable: not silent, or left by a hold that is lost and whose cut is still to come.
func (p *pool) takeRecent(maxAge time.Duration) *pooledConn {
	for {
		l := p.popNewest(maxAge)
		if l == nil {
			return nil
		}
		lost := l.lastPermit != nil && l.lastPermit.CheckRunning() != nil
		if !lost && l.client.Idle() {
			return l
		}
		l.close()
	}
}

// popNewest returns nil if no connection has been idle for less than maxAge.
func (p *pool) popNewest(maxAge time.Duration) *pooledConn {
	p.mu.Lock()
	defer p.mu.Unlock()
	newest := len(p.idle) - 1
	if newest < 0 || p.clock.Boot().Sub(p.idle[newest].idleSince) >= maxAge {
		return nil
	}
	return p.removeLocked(newest)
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

// putFenced is put for the connection of a mutation, whose send queue must be empty. The end of the hold
// that used it last closes it, so that a lost hold leaves no connection open (FC-65). That does not happen
// if another hold has taken the connection by then.
func (p *pool) putFenced(l *pooledConn, g *gate.Gate, permit gate.Permit) {
	isUsable := l.conn.unbindPermit()
	if !isUsable {
		l.close()
		return
	}
	l.lastPermit = &permit
	var cut atomic.Bool
	drop := func() { p.closeMatching(func(idle *pooledConn) bool { return idle == l }) }
	l.cancelOnCut = g.OnCut(permit.Key(), func() {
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

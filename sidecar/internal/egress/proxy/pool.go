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
	maxIdleAge = 5 * time.Second  // below what servers commonly allow
	sweepEvery = 15 * time.Second // closes the older ones
)

// link is one HTTP/1.1 connection to a provider.
type link struct {
	client *http1.Conn
	conn   *fenced          // nil for reads
	since  boottime.Instant // idle
	uncut  func()           // takes back that the hold's end closes it while it is idle; or nil
}

// close ends a settled connection in order.
func (l *link) close() {
	if l.uncut != nil {
		l.uncut()
	}
	if l.conn != nil {
		l.conn.settled()
	}
	l.client.Close()
}

// pool has idle connections, the newest last.
type pool struct {
	clock clock.Clock

	mu       sync.Mutex
	idle     []*link
	sweeping bool
}

// take returns the newest connection on which the provider has been silent, or nil.
func (p *pool) take() *link {
	for {
		l := p.pop()
		if l == nil {
			return nil
		}
		if p.clock.Boot().Sub(l.since) < maxIdleAge && l.client.Idle() {
			return l
		}
		l.close()
	}
}

func (p *pool) pop() *link {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) == 0 {
		return nil
	}
	last := len(p.idle) - 1
	l := p.idle[last]
	p.idle = slices.Delete(p.idle, last, last+1)
	if l.uncut != nil {
		l.uncut()
		l.uncut = nil
	}
	return l
}

// put keeps a connection whose call has ended, or closes it.
func (p *pool) put(l *link) {
	if !l.client.Reusable() || !p.push(l) {
		l.close()
	}
}

func (p *pool) push(l *link) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.idle) >= maxIdle {
		return false
	}
	l.since = p.clock.Boot()
	p.idle = append(p.idle, l)
	if !p.sweeping {
		p.sweeping = true
		clock.Repeat(p.clock, sweepEvery, p.sweep) // it ends when the pool is empty
	}
	return true
}

// putFenced is put for the connection of a mutation. The end of the hold that used it last closes
// it, unless another one has it by then (FC-65).
func (p *pool) putFenced(l *link, g *gate.Gate, key ownership.Key) {
	if !l.conn.end() {
		l.close()
		return
	}
	var cut atomic.Bool
	drop := func() { p.drop(func(idle *link) bool { return idle == l }) }
	l.uncut = g.OnCut(key, func() {
		cut.Store(true)
		drop()
	})
	if p.put(l); cut.Load() { // the cut may have come before the pool had it
		drop()
	}
}

// drop closes the idle connections that match.
func (p *pool) drop(match func(*link) bool) {
	var dropped []*link
	p.mu.Lock()
	p.idle = slices.DeleteFunc(p.idle, func(l *link) bool {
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

// sweep closes the connections that are too old to be used, and returns when to look again.
func (p *pool) sweep() time.Duration {
	now := p.clock.Boot()
	p.drop(func(l *link) bool { return now.Sub(l.since) >= maxIdleAge })
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.sweeping = len(p.idle) > 0; !p.sweeping {
		return 0
	}
	return sweepEvery
}

package egress

import (
	"sync"
	"time"

	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Pending counts the work for jobs that a stop must wait for although it may have no permit: a request that waits
// for its hold, or a connection outside its effect. The zero value has none, and nil counts nothing.
type Pending struct {
	mu    sync.Mutex
	count int64
	idle  chan struct{} // nil: nobody waits

	connections map[Connection]bool
}

// Connection is an open raw connection. It counts as one piece of pending work.
type Connection interface {
	ReadState() ConnectionState
}

// ConnectionState is what a stop needs to know of a Connection.
type ConnectionState struct {
	// Caller is the hold that its caller has named.
	Caller ownership.Key
	// Holds has one hold for each of its leases, and is never empty.
	Holds []ownership.Key
	// IsFenced is true if the connection counts as in flight under each of Holds.
	IsFenced bool
	// QuietFor is the time since it has carried data in either direction.
	QuietFor time.Duration
}

// Begin counts one piece of work, until End.
func (p *Pending) Begin() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count++
}

// End follows each Begin once.
func (p *Pending) End() {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.count--
	if p.count == 0 && p.idle != nil {
		close(p.idle)
		p.idle = nil
	}
}

// Watch returns the count, and a channel that is closed when it falls to 0. The channel is nil if it is 0.
func (p *Pending) Watch() (count int64, idle <-chan struct{}) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.count > 0 && p.idle == nil {
		p.idle = make(chan struct{})
	}
	return p.count, p.idle
}

// AddConnection lists c until remove is called. Its pending work and its permits must last for all that time.
func (p *Pending) AddConnection(c Connection) (remove func()) {
	if p == nil {
		return func() {}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.connections == nil {
		p.connections = map[Connection]bool{}
	}
	p.connections[c] = true
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.connections, c)
	}
}

// ListConnections returns the state of each open connection.
func (p *Pending) ListConnections() map[Connection]ConnectionState {
	p.mu.Lock()
	defer p.mu.Unlock()
	states := map[Connection]ConnectionState{}
	for c := range p.connections {
		states[c] = c.ReadState()
	}
	return states
}

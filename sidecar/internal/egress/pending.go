package egress

import "sync"

// Pending counts the work for jobs that a stop must wait for although it may have no permit: a request that waits
// for its hold, or a connection outside its effect. The zero value has none, and nil counts nothing.
type Pending struct {
	mu    sync.Mutex
	count int64
	idle  chan struct{} // nil: nobody waits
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

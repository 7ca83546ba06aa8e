package transport

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/domain"
)

// readPause lies between two reads of the store for callers that are not known.
const readPause = 50 * time.Millisecond

// pacer lets all who wait share the next read. No caller gets one that began before its call.
type pacer struct {
	clock clock.Clock
	read  func(context.Context) (domain.Card, error)

	mu      sync.Mutex
	next    *reading // nil: nobody waits
	running bool
}

type reading struct {
	done chan struct{}
	card domain.Card
	err  error
}

func newPacer(c clock.Clock, read func(context.Context) (domain.Card, error)) *pacer {
	return &pacer{clock: c, read: read}
}

func (p *pacer) card(ctx context.Context) (domain.Card, error) {
	p.mu.Lock()
	if p.next == nil {
		p.next = &reading{done: make(chan struct{})}
	}
	r := p.next
	if !p.running {
		p.running = true
		go p.run()
	}
	p.mu.Unlock()
	select {
	case <-r.done:
		return r.card, r.err
	case <-ctx.Done():
		return domain.Card{}, ctx.Err()
	}
}

// run ends when nobody waits.
func (p *pacer) run() {
	for r := p.take(); r != nil; r = p.take() {
		ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
		r.card, r.err = p.read(ctx)
		cancel()
		close(r.done)
		<-p.clock.NewTimer(readPause).C()
	}
}

func (p *pacer) take() *reading {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.next
	p.next, p.running = nil, r != nil
	return r
}

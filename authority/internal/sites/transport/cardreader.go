package transport

import (
	"context"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/rules/domain"
)

// readPause lies between two reads of the store for callers that are not known.
const readPause = 50 * time.Millisecond

// cardReader limits the rate of store reads: all waiting callers share the next one. No caller gets
// a read that began before its call.
type cardReader struct {
	clock clock.Clock
	read  func(context.Context) (domain.Card, error)

	mu      sync.Mutex
	next    *pendingRead // nil: nobody waits
	running bool
}

type pendingRead struct {
	done chan struct{}
	card domain.Card
	err  error
}

func newCardReader(c clock.Clock, read func(context.Context) (domain.Card, error)) *cardReader {
	return &cardReader{clock: c, read: read}
}

func (p *cardReader) awaitFreshCard(ctx context.Context) (domain.Card, error) {
	p.mu.Lock()
	if p.next == nil {
		p.next = &pendingRead{done: make(chan struct{})}
	}
	r := p.next
	if !p.running {
		p.running = true
		go p.runReadLoop()
	}
	p.mu.Unlock()
	select {
	case <-r.done:
		return r.card, r.err
	case <-ctx.Done():
		return domain.Card{}, ctx.Err()
	}
}

// runReadLoop ends when nobody waits.
func (p *cardReader) runReadLoop() {
	for {
		r := p.takePendingRead()
		if r == nil {
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), stepTimeout)
		r.card, r.err = p.read(ctx)
		cancel()
		close(r.done)
		<-p.clock.NewTimer(readPause).C()
	}
}

func (p *cardReader) takePendingRead() *pendingRead {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.next
	p.next = nil
	p.running = r != nil
	return r
}

package outbox

import (
	"runtime"
	"sync"
)

// Box is safe for concurrent use, with one goroutine that takes. Use New.
type Box[T any] struct {
	mu     sync.Mutex
	items  []T
	closed bool
	ready  chan struct{}
	busy   bool // the last batch had several items
}

func New[T any]() *Box[T] { return &Box[T]{ready: make(chan struct{}, 1)} }

// Put adds an item. After Close it drops the item, and returns false.
func (b *Box[T]) Put(item T) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.closed {
		return false
	}
	b.items = append(b.items, item)
	if len(b.items) == 1 {
		b.wakeConsumer()
	}
	return true
}

// Len returns how many items wait.
func (b *Box[T]) Len() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.items)
}

// Close lets Take return nothing once the Box is empty.
func (b *Box[T]) Close() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.closed = true
	b.wakeConsumer()
}

func (b *Box[T]) wakeConsumer() {
	select {
	case b.ready <- struct{}{}:
	default:
	}
}

// Take blocks until there are items, and returns all of them. It uses the space of spare, which is
// the batch before or nil.
func (b *Box[T]) Take(spare []T) []T {
	clear(spare)
	for {
		if b.busy { // others are about to put theirs, and each batch costs a system call
			runtime.Gosched()
		}
		b.mu.Lock()
		items, closed := b.items, b.closed
		if len(items) > 0 {
			b.items, b.busy = spare[:0], len(items) > 1
		}
		b.mu.Unlock()
		if len(items) > 0 || closed {
			return items
		}
		<-b.ready
	}
}

package stale

import (
	"strings"
	"sync"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

const (
	// maxLeases is how many leases have a count. One more replaces the oldest.
	maxLeases = 4096
	// maxDescription bounds Total.First, in bytes.
	maxDescription = 400
)

// Write describes a rejected write.
type Write struct {
	Provider  string
	Operation string // the name that an effect of this write would have
}

// Total is the count of one lease.
type Total struct {
	Scope  scope.Scope
	Lease  string
	Epoch  epoch.Epoch
	Writes uint64
	First  string // describes the first write
}

type leaseCount struct {
	Total
	isQueued bool
}

// Counter counts stale writes by lease. Use NewCounter.
type Counter struct {
	queued chan struct{} // has a value after the queue has grown

	mu      sync.Mutex
	byLease map[string]*leaseCount
	byAge   []string
	queue   []*leaseCount // those to report, at most maxLeases
	lines   logLimit
}

// NewCounter returns a Counter without counts. It starts nothing.
func NewCounter() *Counter {
	return &Counter{
		queued:  make(chan struct{}, 1),
		byLease: map[string]*leaseCount{},
	}
}

// Count adds one write under the lease of t, and returns the total of that lease. A nil Counter returns 0.
func (c *Counter) Count(t ownership.Term, w Write) uint64 {
	if c == nil || t.Lease == "" {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	count := c.byLease[t.Lease]
	if count == nil {
		count = &leaseCount{Scope: t.Scope, Lease: t.Lease, Epoch: t.Epoch, First: describeWrite(w)}
		c.addLocked(count)
	}
	count.Writes++
	c.enqueueLocked(count)
	return count.Writes
}

func (c *Counter) addLocked(count *leaseCount) {
	if len(c.byAge) == maxLeases {
		delete(c.byLease, c.byAge[0])
		c.byAge = c.byAge[1:]
	}
	c.byLease[count.Lease] = count
	c.byAge = append(c.byAge, count.Lease)
}

func (c *Counter) enqueueLocked(count *leaseCount) {
	if count.isQueued {
		return
	}
	if len(c.queue) == maxLeases {
		c.queue[0].isQueued = false
		c.queue = c.queue[1:]
	}
	count.isQueued = true
	c.queue = append(c.queue, count)
	c.signalQueued()
}

func (c *Counter) signalQueued() {
	select {
	case c.queued <- struct{}{}:
	default: // it is signalled already
	}
}

// describeWrite names a write like its effect, without whatever could be a hold key or a token.
func describeWrite(w Write) string {
	name := effect.Effect{Operation: w.Operation, Provider: w.Provider}.Name()
	return clipText(name, maxDescription)
}

// clipText returns valid UTF-8 of at most limit bytes.
func clipText(text string, limit int) string {
	if len(text) > limit {
		text = text[:limit-len("...")] + "..."
	}
	return strings.ToValidUTF8(text, "")
}

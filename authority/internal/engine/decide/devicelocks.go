package decide

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Devices is what a transaction knows of devices beside their records. The zero value knows none.
type Devices struct {
	inventory.Rules
	Free *inventory.FreeList
}

// AddLocks adds what cmds need of devices to their batch. Whoever locks a device also locks its queue,
// and so can grant the device on (I9). Serve loads that queue as a whole, and locks all of its devices
// if it names nothing else.
func (d Devices) AddLocks(b *store.Batch, cmds []Command) {
	for _, c := range cmds {
		if a := c.Action; a.overdue && device.IsQueue(a.Scope) {
			b.Whole = appendMissing(b.Whole, a.Scope)
			if len(a.others) == 0 {
				b.Scopes = appendMissing(b.Scopes, d.scopesOfPool(a.Scope)...)
			}
		}
	}
	d.addQueues(b)
}

// Widen adds to a batch what its transaction has lacked. For the last attempt it adds every device that
// a request could need, because the free list has been wrong.
func (d Devices) Widen(b *store.Batch, lacks *MoreLocksError, isLastAttempt bool) {
	b.Scopes, b.Whole = appendMissing(b.Scopes, lacks.Scopes...), appendMissing(b.Whole, lacks.Whole...)
	for _, queue := range lacks.Scopes {
		if isLastAttempt && device.IsQueue(queue) {
			b.Scopes, b.Whole = appendMissing(b.Scopes, d.scopesOfPool(queue)...), appendMissing(b.Whole, queue)
		}
	}
	d.addQueues(b)
}

func (d Devices) addQueues(b *store.Batch) {
	inv := d.Free.Inventory()
	var queues []scope.Scope
	for _, sc := range b.Scopes {
		if found := inv.Find(sc); found != nil && !slices.Contains(queues, inv.QueueOf(found)) {
			queues = append(queues, inv.QueueOf(found))
		}
	}
	b.Scopes = appendMissing(b.Scopes, queues...)
}

func (d Devices) scopesOfPool(queue scope.Scope) []scope.Scope {
	return inventory.ScopesOf(d.Free.Inventory().Pool(queue))
}

func appendMissing(to []scope.Scope, more ...scope.Scope) []scope.Scope {
	if len(more) == 0 {
		return to
	}
	known := make(uniqueSet[scope.Scope], len(to))
	for _, sc := range to {
		known[sc] = true
	}
	for _, sc := range more {
		known.appendIfNew(&to, sc)
	}
	return to
}

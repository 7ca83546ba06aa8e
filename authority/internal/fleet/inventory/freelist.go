package inventory

import (
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Observation is the state in which a transaction has left a device.
type Observation struct {
	Device *Device
	Free   bool
	Epoch  epoch.Epoch
}

// FreeList has the devices that were free when this replica last locked them, the least recently used
// first. It saves a request from locking all devices. It is not safe for concurrent use.
type FreeList struct {
	inventory *Inventory
	byQueue   map[scope.Scope]labelIndex
	last      map[*Device]Observation
}

// NewFreeList assumes that every device is free.
func NewFreeList(inv *Inventory) *FreeList {
	l := &FreeList{inventory: inv, byQueue: map[scope.Scope]labelIndex{}, last: map[*Device]Observation{}}
	if inv == nil {
		return l
	}
	for queue, pool := range inv.pools {
		l.byQueue[queue] = newLabelIndex(pool)
	}
	return l
}

// Inventory returns the inventory that the list is for, or nil for a nil list.
func (l *FreeList) Inventory() *Inventory {
	if l == nil {
		return nil
	}
	return l.inventory
}

// ListCandidates returns free devices of a queue, among them all that match selector. Record changes the slice.
func (l *FreeList) ListCandidates(queue scope.Scope, selector device.Selector) []*Device {
	if l == nil {
		return nil
	}
	return l.byQueue[queue].narrowBySelector(selector)
}

// Has reports whether d is in the list.
func (l *FreeList) Has(d *Device) bool {
	last, seen := l.last[d]
	return last.Free || !seen
}

// Record moves a device to the end of the list if it was used, and out of it while it is not free.
func (l *FreeList) Record(o Observation) {
	last, seen := l.last[o.Device]
	wasFree, wasUsed := l.Has(o.Device), seen && last.Epoch != o.Epoch
	l.last[o.Device] = o
	if wasFree == o.Free && !wasUsed {
		return
	}
	queue := l.inventory.QueueOf(o.Device)
	if wasFree {
		l.byQueue[queue].removeDevice(o.Device)
	}
	if o.Free {
		l.byQueue[queue].addDevice(o.Device)
	}
}

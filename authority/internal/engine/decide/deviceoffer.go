package decide

import (
	"iter"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// deviceOffer lists the devices of a queue that may be free, the least recently used first. It begins
// with the free list, and skips the devices that this transaction knows to be taken. Then come the
// devices that have become free since the free list was updated.
type deviceOffer struct {
	queue   scope.Scope
	free    inventory.Offer
	freed   []*inventory.Device        // locked by this transaction and free, but not in the free list
	isTaken map[*inventory.Device]bool // has an entry for each device that this transaction has locked
	// searched has the results of the searches that ran to their end, because a long queue repeats its selectors.
	searched map[device.Selector][]*inventory.Device
}

// offerDevices looks only at the locked devices. The free list is read when a selector needs it. The offer
// is reused until a change is applied, because a batch can have many requests beside thousands of locks.
func (s *txDevices) offerDevices(f lease.Facts, queue scope.Scope) *deviceOffer {
	if last := s.lastOffer; last != nil && last.queue == queue {
		return last
	}
	free := s.known.Free
	o := &deviceOffer{
		queue:    queue,
		free:     free.Offer(queue),
		isTaken:  map[*inventory.Device]bool{},
		searched: map[device.Selector][]*inventory.Device{},
	}
	for _, d := range s.byQueue[queue] {
		o.isTaken[d] = !s.mayHaveRoom(f, d)
		if !o.isTaken[d] && !free.Has(d) {
			o.freed = append(o.freed, d)
		}
	}
	s.lastOffer = o
	return o
}

// listFitting yields the offered devices that match selector. It can be used as an inventory.Offer.
func (o *deviceOffer) listFitting(selector device.Selector) iter.Seq[*inventory.Device] {
	known, isKnown := o.searched[selector]
	if isKnown {
		return slices.Values(known)
	}
	return func(yield func(*inventory.Device) bool) {
		var found []*inventory.Device
		for _, offer := range []inventory.Offer{o.free, inventory.NewOffer(o.freed)} {
			for d := range offer(selector) {
				if o.isTaken[d] {
					continue
				}
				if !yield(d) {
					return
				}
				found = append(found, d)
			}
		}
		o.searched[selector] = found
	}
}

// fitsAnySelector reports whether an offered device matches a selector of w.
func (o *deviceOffer) fitsAnySelector(w waitqueue.Waiter) bool {
	for _, ask := range w.Devices {
		for range o.listFitting(ask.Wanted()) {
			return true
		}
	}
	return false
}

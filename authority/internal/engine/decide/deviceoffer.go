package decide

import (
	"iter"
	"maps"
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
	free    *inventory.FreeList
	freed   []*inventory.Device        // locked by this transaction and free, but not in the free list
	isTaken map[*inventory.Device]bool // of those that this transaction has locked, or has asked to lock
	// searches are resumed, because a long queue repeats its selectors.
	searches map[device.Selector]*deviceSearch
}

// offerDevices looks only at the locked devices. The free list is read when a selector needs it. The offer
// is reused until a change other than a grant is applied,
// because a batch can have many requests beside thousands of locks.
func (s *txDevices) offerDevices(f lease.Facts, queue scope.Scope) *deviceOffer {
	if last := s.lastOffer; last != nil && last.queue == queue {
		return last
	}
	free := s.known.Free
	o := &deviceOffer{
		queue:    queue,
		free:     free,
		isTaken:  maps.Clone(s.requested),
		searches: map[device.Selector]*deviceSearch{},
	}
	for _, d := range s.byQueue[queue] {
		o.isTaken[d] = s.requested[d] || !s.mayHaveRoom(f, d)
		if !o.isTaken[d] && !free.Has(d) {
			o.freed = append(o.freed, d)
		}
	}
	s.lastOffer = o
	return o
}

// grantChoice grants w the devices that it has chosen from offer, and updates the offer.
func (s *txDevices) grantChoice(f lease.Facts, w waitqueue.Waiter, offer *deviceOffer, choice inventory.Choice) {
	isCurrent := s.lastOffer == offer
	w.Devices = slices.Clone(w.Devices)
	for i, d := range choice {
		w.Devices[i].Scope = d.Scope
	}
	s.tx.grantAllScopes(f, w)
	for _, d := range choice {
		offer.isTaken[d] = !s.mayHaveRoom(f, d)
	}
	if isCurrent {
		s.lastOffer = offer
	}
}

// deviceSearch is how far the offer was searched for one selector.
type deviceSearch struct {
	found  []*inventory.Device // they match, but may have been taken since
	unread []*inventory.Device
}

// listFitting yields the offered devices that match selector. It can be used as an inventory.Offer.
func (o *deviceOffer) listFitting(selector device.Selector) iter.Seq[*inventory.Device] {
	search := o.searches[selector]
	if search == nil {
		search = &deviceSearch{unread: slices.Concat(o.free.ListCandidates(o.queue, selector), o.freed)}
		o.searches[selector] = search
	}
	for len(search.found) > 0 && o.isTaken[search.found[0]] {
		search.found = search.found[1:]
	}
	return func(yield func(*inventory.Device) bool) {
		for i := 0; i < len(search.found) || search.findNext(selector); i++ {
			if d := search.found[i]; !o.isTaken[d] && !yield(d) {
				return
			}
		}
	}
}

// findNext reports whether it has found another device.
func (s *deviceSearch) findNext(selector device.Selector) bool {
	for len(s.unread) > 0 {
		d := s.unread[0]
		s.unread = s.unread[1:]
		if selector.Matches(d.Labels) {
			s.found = append(s.found, d)
			return true
		}
	}
	return false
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

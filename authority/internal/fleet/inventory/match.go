package inventory

import (
	"iter"
	"slices"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
)

// Choice has a device for each selector of a request, or nil where there is none.
type Choice []*Device

// IsComplete reports whether every selector has a device.
func (c Choice) IsComplete() bool { return !slices.Contains(c, nil) }

// Offer yields the devices that match a selector, the preferred one first.
type Offer func(selector device.Selector) iter.Seq[*Device]

// NewOffer offers the devices of a list, in its order.
func NewOffer(devices []*Device) Offer {
	return func(selector device.Selector) iter.Seq[*Device] {
		return func(yield func(*Device) bool) {
			for _, d := range devices {
				if selector.Matches(d.Labels) && !yield(d) {
					return
				}
			}
		}
	}
}

// Match gives different devices to as many selectors as possible. It prefers the devices that come
// first in offered, and calls usable only for those that match.
func Match(selectors []waitqueue.DeviceRequest, offered Offer, usable func(*Device) bool) Choice {
	m := matcher{selectors: selectors, offered: offered, usable: usable, chosen: make(Choice, len(selectors))}
	for i := range selectors {
		m.findDeviceFor(i, make([]bool, len(selectors)))
	}
	return m.chosen
}

type matcher struct {
	selectors []waitqueue.DeviceRequest
	offered   Offer
	usable    func(*Device) bool
	chosen    Choice
}

// findDeviceFor finds a device for a selector: an unused one, or that of another selector which can take a
// different one. This is the search for an augmenting path in a bipartite graph.
func (m *matcher) findDeviceFor(i int, visited []bool) bool {
	visited[i] = true
	wanted := m.selectors[i].Wanted()
	fits := func(d *Device) bool { return d != nil && wanted.Matches(d.Labels) }
	for d := range m.offered(wanted) {
		if !slices.Contains(m.chosen, d) && m.usable(d) {
			m.chosen[i] = d
			return true
		}
	}
	for other, d := range m.chosen {
		if !visited[other] && fits(d) && m.findDeviceFor(other, visited) {
			m.chosen[i] = d
			return true
		}
	}
	return false
}

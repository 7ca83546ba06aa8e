package inventory

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Choice has a device for each selector of a request, or nil where there is none.
type Choice []*Device

// IsComplete reports whether every selector has a device.
func (c Choice) IsComplete() bool { return !slices.Contains(c, nil) }

// Match gives different devices to as many selectors as possible. It prefers the devices that come
// first in offered, and calls usable only for those that have the labels.
func Match(selectors []waitqueue.DeviceAsk, offered []*Device, usable func(*Device) bool) Choice {
	m := matcher{selectors: selectors, offered: offered, usable: usable, chosen: make(Choice, len(selectors))}
	for i := range selectors {
		m.findDeviceFor(i, make([]bool, len(selectors)))
	}
	return m.chosen
}

// NewFitTest returns a function that reports whether any offered device has the labels of a selector. It
// searches once for each distinct selector.
func NewFitTest(offered []*Device) func(waitqueue.DeviceAsk) bool {
	known := map[device.Labels]bool{}
	return func(a waitqueue.DeviceAsk) bool {
		fits, ok := known[a.Labels]
		if !ok {
			fits = slices.ContainsFunc(offered, func(d *Device) bool { return d.Labels.Contains(a.Labels) })
			known[a.Labels] = fits
		}
		return fits
	}
}

type matcher struct {
	selectors []waitqueue.DeviceAsk
	offered   []*Device
	usable    func(*Device) bool
	chosen    Choice
}

// findDeviceFor finds a device for a selector: an unused one, or that of another selector which can take a
// different one. This is the search for an augmenting path in a bipartite graph.
func (m *matcher) findDeviceFor(i int, visited []bool) bool {
	visited[i] = true
	fits := func(d *Device) bool { return d != nil && d.Labels.Contains(m.selectors[i].Labels) }
	for _, d := range m.offered {
		if fits(d) && !slices.Contains(m.chosen, d) && m.usable(d) {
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

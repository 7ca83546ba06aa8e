package inventory

import (
	"iter"
	"slices"

	"github.com/forgeyard/concurrency/shared/device"
)

// labelIndex has the devices with each single label, in the order in which they were added. A name
// without a value has those with any value, and the empty label has all of them.
type labelIndex map[device.Labels][]*Device

func newLabelIndex(pool []*Device) labelIndex {
	index := labelIndex{}
	for _, d := range pool {
		index.addDevice(d)
	}
	return index
}

func (x labelIndex) addDevice(d *Device) {
	for _, label := range listIndexKeys(d) {
		x[label] = append(x[label], d)
	}
}

func (x labelIndex) removeDevice(d *Device) {
	for _, label := range listIndexKeys(d) {
		x[label] = slices.DeleteFunc(x[label], func(other *Device) bool { return other == d })
	}
}

func listIndexKeys(d *Device) []device.Labels {
	keys := append(splitLabels(d.Labels), "")
	for name := range d.Labels.All() {
		keys = append(keys, device.Labels(name))
	}
	return keys
}

func splitLabels(labels device.Labels) []device.Labels {
	var out []device.Labels
	for name, value := range labels.All() {
		out = append(out, device.Labels(name+"="+value))
	}
	return out
}

// candidatesFor returns a list that includes the devices with all of the labels. Empty labels have none.
func (x labelIndex) candidatesFor(labels device.Labels) []*Device {
	if labels == "" {
		return nil
	}
	return x.narrowBySelector(device.Selector(labels))
}

// narrowBySelector returns the shortest list of the index that includes the matching devices.
func (x labelIndex) narrowBySelector(selector device.Selector) []*Device {
	fewest := x[""]
	for r := range selector.Requirements() {
		if list := x.narrowByRequirement(r); len(list) < len(fewest) {
			fewest = list
		}
	}
	return fewest
}

// narrowByRequirement returns nothing if no device meets r, so that a waiter costs no scan of the free
// devices that it excludes. It merges no lists, because that would lose their order.
func (x labelIndex) narrowByRequirement(r device.Requirement) []*Device {
	withName := x[device.Labels(r.Name)]
	var longest []*Device
	count, hasValues := 0, false
	for value := range r.Values() {
		list := x[device.Labels(r.Name+"="+value)]
		hasValues = true
		count += len(list)
		if len(list) > len(longest) {
			longest = list
		}
	}
	if !hasValues {
		count, longest = len(withName), withName
	}
	switch {
	case r.Negated && count == len(x[""]):
		return nil
	case r.Negated:
		return x[""]
	case count == len(longest):
		return longest
	}
	return withName
}

// listFitting is the Offer of the indexed devices. Every device fits an empty selector.
func (x labelIndex) listFitting(selector device.Selector) iter.Seq[*Device] {
	return NewOffer(x.narrowBySelector(selector))(selector)
}

package inventory

import (
	"iter"
	"slices"

	"github.com/forgeyard/concurrency/shared/device"
)

// labelIndex has the devices with each single label, in the order in which they were added. The empty
// label has all of them.
type labelIndex map[device.Labels][]*Device

func newLabelIndex(pool []*Device) labelIndex {
	index := labelIndex{}
	for _, d := range pool {
		index.addDevice(d)
	}
	return index
}

func (x labelIndex) addDevice(d *Device) {
	for _, label := range append(splitLabels(d.Labels), "") {
		x[label] = append(x[label], d)
	}
}

func (x labelIndex) removeDevice(d *Device) {
	for _, label := range append(splitLabels(d.Labels), "") {
		x[label] = slices.DeleteFunc(x[label], func(other *Device) bool { return other == d })
	}
}

func splitLabels(labels device.Labels) []device.Labels {
	var out []device.Labels
	for name, value := range labels.All() {
		out = append(out, device.Labels(name+"="+value))
	}
	return out
}

// candidatesFor returns the devices with the rarest label of a selector. An empty selector has none.
func (x labelIndex) candidatesFor(selector device.Labels) []*Device {
	var fewest []*Device
	for i, label := range splitLabels(selector) {
		if i == 0 || len(x[label]) < len(fewest) {
			fewest = x[label]
		}
	}
	return fewest
}

// listFitting is the Offer of the indexed devices. Every device fits an empty selector.
func (x labelIndex) listFitting(selector device.Labels) iter.Seq[*Device] {
	if selector == "" {
		return slices.Values(x[""])
	}
	return NewOffer(x.candidatesFor(selector))(selector)
}

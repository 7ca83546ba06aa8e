package dashboard

import (
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/device"
)

type devicesData struct {
	Rows      []operator.Device
	Pager     pager
	All, Free int
}

func (d *Dashboard) showDevicesPage(r *request) (view, error) {
	q, err := r.parseSearch()
	if err != nil {
		return view{}, err
	}
	all, err := d.Operator.Devices(r.Context(), r.Person, operator.DeviceQuery{})
	if err != nil {
		return view{}, err
	}
	data := devicesData{All: all.Total, Free: len(filterRows(all.Rows, func(d operator.Device) bool { return d.State == operator.DeviceFree }))}
	data.Rows, data.Pager = paginateRows(r, filterRows(all.Rows, func(d operator.Device) bool {
		texts := slices.Concat(d.Nodes, []string{d.Scope.String(), string(d.Labels), string(d.State)})
		for _, l := range d.Leases {
			texts = append(texts, l.Holder.String(), l.Node)
		}
		for _, place := range d.ByLabel.First {
			texts = append(texts, place.Waiter.Holder.String())
		}
		return q.matchesAny(texts...)
	}))
	return view{Template: "devices", Nav: "devices", Shape: "devices", Data: data}, nil
}

// HasDevices reports whether the menu leads to the page of devices.
func (r *request) HasDevices() bool { return r.d.Operator.HasDevices(r.Person) }

// IsDeviceQueue reports whether requests for any device wait here.
func (s *scopeData) IsDeviceQueue() bool { return device.IsQueue(s.Scope) }

// WaitingByLabel returns how many requests wait for the labels of the scope.
func (s *scopeData) WaitingByLabel() int {
	if s.Device == nil {
		return 0
	}
	return s.Device.ByLabel.Count
}

// Waiting returns how many requests wait for the scope, by its name or by its labels.
func (s *scopeData) Waiting() int { return s.Record.Queued + s.WaitingByLabel() }

package operator

import (
	"context"
	"fmt"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/promauto"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/safetext"
)

// deviceScanInterval is the pause between two scans of the devices, and the timeout of one.
const deviceScanInterval = 10 * time.Second

// DeviceScanner keeps the states of all devices up to date for the readers that must cost no query:
// scrapes, and jobs that ask why they wait.
type DeviceScanner struct {
	operator *Coordinator
	devices  *prometheus.GaugeVec
	down     *prometheus.GaugeVec
	// downNodes has the label "nodes" of each series of down.
	downNodes map[scope.Scope]string
}

// NewDeviceScanner registers the gauges, with every state at 0. It starts nothing.
func NewDeviceScanner(core *coordinator.Core) *DeviceScanner {
	s := &DeviceScanner{operator: New(core)}
	s.devices = promauto.With(core.Config().Metrics).NewGaugeVec(prometheus.GaugeOpts{
		Name: "concurrency_devices",
		Help: "Devices of the inventory, by the state that `forgeyard devices` shows. It can be 10 s behind.",
	}, []string{"state"})
	s.down = promauto.With(core.Config().Metrics).NewGaugeVec(prometheus.GaugeOpts{
		Name: "concurrency_device_down",
		Help: "1 for each device whose reset keeps failing or whose host is dead, until it is back or drained. `nodes` has its first three nodes in the inventory.",
	}, []string{"scope", "nodes"})
	s.setCounts(nil)
	return s
}

// Run scans until ctx ends. The last result stays while the store does not respond.
func (s *DeviceScanner) Run(ctx context.Context) {
	cfg := s.operator.cfg
	for {
		if err := s.Scan(ctx); err != nil && ctx.Err() == nil {
			cfg.Log.Warn("cannot read the states of the devices: concurrency_devices keeps its values", zap.Error(err))
		}
		if clock.Wait(ctx, cfg.Clock, deviceScanInterval) != nil {
			return
		}
	}
}

// Scan reads the states once. It asks no sidecar, so a device counts as held until the lease of its job has ended.
func (s *DeviceScanner) Scan(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, deviceScanInterval)
	defer cancel()
	c := s.operator
	inv := c.core.Inventory()
	rows := make([]Device, len(inv.All()))
	for i, d := range inv.All() {
		rows[i].Device = d
	}
	if _, err := c.addStoredStates(ctx, inv, View{}, store.Selection{}.And(allDevices), rows); err != nil {
		return fmt.Errorf("read the state of the devices: %w", err)
	}
	counts, outages := map[DeviceState]int{}, inventory.Outages{}
	for _, row := range rows {
		counts[row.State]++
		if row.isOutOfService {
			outages[row.Scope] = row.Reason
		}
	}
	s.setCounts(counts)
	s.setDownDevices(rows)
	c.core.ReplaceDeviceOutages(outages)
	c.core.ReplaceDeviceAvailability(inventory.NewAvailability(inv, listOccupancies(rows)))
	return nil
}

func listOccupancies(rows []Device) []inventory.Occupancy {
	out := make([]inventory.Occupancy, 0, len(rows))
	for _, row := range rows {
		if row.isOutOfService {
			continue
		}
		occupancy := inventory.Occupancy{Device: row.Device, IsBusy: row.State != DeviceFree, KeptFor: row.keptFor}
		if row.State == DeviceHeld && len(row.Leases) == 1 {
			occupancy.Holder = row.Leases[0].Holder
			occupancy.EndsAt = row.Leases[0].PlannedEnd()
		}
		out = append(out, occupancy)
	}
	return out
}

func (s *DeviceScanner) setCounts(counts map[DeviceState]int) {
	for _, state := range allDeviceStates() {
		s.devices.WithLabelValues(string(state)).Set(float64(counts[state]))
	}
}

// setDownDevices does not reset the gauge, so a scrape never misses a device that stays down.
func (s *DeviceScanner) setDownDevices(rows []Device) {
	next := map[scope.Scope]string{}
	for _, row := range rows {
		if row.hasFault {
			next[row.Scope] = safetext.JoinFirst(row.Nodes, maxNamedNodes, ", ")
			s.down.WithLabelValues(row.Scope.String(), next[row.Scope]).Set(1)
		}
	}
	for device, formerNodes := range s.downNodes {
		nodes, isDown := next[device]
		if !isDown || nodes != formerNodes {
			s.down.DeleteLabelValues(device.String(), formerNodes)
		}
	}
	s.downNodes = next
}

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
	set, err := c.readScopes(ctx, scopeQuery{scopes: inventory.ScopesOf(inv.All()), of: store.Selection{}.And(allDevices), maxWaiters: coordinator.MaxRows})
	if err != nil {
		return fmt.Errorf("read the state of the devices: %w", err)
	}
	counts, outages := map[ScopeStatus]int{}, inventory.Outages{}
	var occupancies []inventory.Occupancy
	for _, d := range inv.All() {
		f := set.Of(d.Scope)
		status, reason := View{}.deriveStatus(f)
		counts[status]++
		if f.isOutOfService(status) {
			outages[d.Scope] = reason
		} else {
			occupancies = append(occupancies, f.toOccupancy(d, status))
		}
	}
	s.setCounts(counts)
	s.setDownDevices(set)
	c.core.ReplaceDeviceOutages(outages)
	c.core.ReplaceDeviceAvailability(inventory.NewAvailability(inv, occupancies))
	return nil
}

func (f *ScopeFacts) toOccupancy(d *inventory.Device, status ScopeStatus) inventory.Occupancy {
	occupancy := inventory.Occupancy{Device: d, IsBusy: status != StatusFree}
	if status == StatusKept {
		occupancy.KeptFor = f.device.setAsideFor
	}
	if status == StatusHeld && len(f.Held) == 1 {
		occupancy.Holder = f.Held[0].Holder
		occupancy.EndsAt = f.Held[0].PlannedEnd()
	}
	return occupancy
}

func (s *DeviceScanner) setCounts(counts map[ScopeStatus]int) {
	all := []ScopeStatus{
		StatusElsewhere, StatusQuarantined, StatusDrained, StatusFrozen, StatusResetting, StatusBlocked,
		StatusReserved, StatusHeld, StatusUnreachable, StatusKept, StatusFree,
	}
	for _, state := range all {
		s.devices.WithLabelValues(string(state)).Set(float64(counts[state]))
	}
}

// setDownDevices does not reset the gauge, so a scrape never misses a device that stays down.
func (s *DeviceScanner) setDownDevices(set *ScopeSet) {
	next := map[scope.Scope]string{}
	for _, fault := range set.ListDeviceFaults() {
		next[fault.Scope] = safetext.JoinFirst(set.devices[fault.Scope].entry.Nodes, maxNamedNodes, ", ")
		s.down.WithLabelValues(fault.Scope.String(), next[fault.Scope]).Set(1)
	}
	for device, formerNodes := range s.downNodes {
		nodes, isDown := next[device]
		if !isDown || nodes != formerNodes {
			s.down.DeleteLabelValues(device.String(), formerNodes)
		}
	}
	s.downNodes = next
}

package inventory

import (
	"fmt"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Device is a scope with labels. It never changes.
type Device struct {
	Scope  scope.Scope
	Labels device.Labels
	Nodes  []string // patterns; none: all
}

// CheckReachable fails if the device is attached to other nodes only.
func (d *Device) CheckReachable(node string) error {
	if d.isReachable(node) {
		return nil
	}
	return &unreachableError{node: node, device: d}
}

// unreachableError formats its text only on demand, because callers that filter the whole inventory discard it.
type unreachableError struct {
	node   string
	device *Device
}

func (e *unreachableError) Error() string {
	return fmt.Sprintf("node %s cannot reach %s: the inventory lists it for the nodes %s", e.node, e.device.Scope, strings.Join(e.device.Nodes, ", "))
}

func (d *Device) isReachable(node string) bool {
	return len(d.Nodes) == 0 || slices.ContainsFunc(d.Nodes, func(pattern string) bool { return scope.Match(pattern, node) })
}

// IsTiedTo reports whether the inventory lists d for this node alone, by its whole name. d may be nil.
func (d *Device) IsTiedTo(node string) bool {
	if d == nil || len(d.Nodes) == 0 {
		return false
	}
	return !slices.ContainsFunc(d.Nodes, func(pattern string) bool { return pattern != node })
}

// FitsAnySelector reports whether d matches a selector of w.
func (d *Device) FitsAnySelector(w waitqueue.Waiter) bool {
	return slices.ContainsFunc(w.Devices, func(a waitqueue.DeviceRequest) bool { return a.Wanted().Matches(d.Labels) })
}

// Inventory is the devices of one configuration. It never changes. A nil Inventory has none.
type Inventory struct {
	all     []*Device
	byScope map[scope.Scope]*Device
	queues  map[string]scope.Scope // by tenant
	pools   map[scope.Scope][]*Device

	byLabel     map[scope.Scope]labelIndex // by queue
	limitsNodes map[scope.Scope]bool       // by queue: one of its devices has Nodes

	listings map[scope.Scope]string // by device
	digests  map[scope.Scope]string // by queue

	withPaths []*Device
}

// New returns an inventory of valid devices, which are ordered by their last use, the oldest first.
func New(devices []*Device) *Inventory {
	inv := &Inventory{
		all:         devices,
		byScope:     map[scope.Scope]*Device{},
		queues:      map[string]scope.Scope{},
		pools:       map[scope.Scope][]*Device{},
		byLabel:     map[scope.Scope]labelIndex{},
		limitsNodes: map[scope.Scope]bool{},
		listings:    map[scope.Scope]string{},
		digests:     map[scope.Scope]string{},
	}
	for _, d := range devices {
		queue, _ := device.Queue(d.Scope.Tenant()) // the tenant of a scope is valid
		inv.byScope[d.Scope], inv.queues[d.Scope.Tenant()] = d, queue
		inv.pools[queue] = append(inv.pools[queue], d)
		if len(d.Nodes) > 0 {
			inv.limitsNodes[queue] = true
		}
		if len(d.Labels.Paths()) > 0 {
			inv.withPaths = append(inv.withPaths, d)
		}
	}
	for queue, pool := range inv.pools {
		inv.byLabel[queue] = newLabelIndex(pool)
		inv.indexPool(queue)
	}
	return inv
}

// All returns every device. The caller must not change the list.
func (inv *Inventory) All() []*Device {
	if inv == nil {
		return nil
	}
	return inv.all
}

// ListWithPaths returns the devices whose labels may name a local port. The caller must not change the list.
func (inv *Inventory) ListWithPaths() []*Device {
	if inv == nil {
		return nil
	}
	return inv.withPaths
}

// Find returns the device with that scope, or nil.
func (inv *Inventory) Find(s scope.Scope) *Device {
	if inv == nil {
		return nil
	}
	return inv.byScope[s]
}

// LabelsOf returns the labels of a scope. One that is not in the inventory has none.
func (inv *Inventory) LabelsOf(s scope.Scope) device.Labels {
	if d := inv.Find(s); d != nil {
		return d.Labels
	}
	return ""
}

// QueueOf returns the queue of the requests that may get d.
func (inv *Inventory) QueueOf(d *Device) scope.Scope { return inv.queues[d.Scope.Tenant()] }

// Pool returns the devices for which the requests of a queue wait. The caller must not change the list.
func (inv *Inventory) Pool(queue scope.Scope) []*Device {
	if inv == nil {
		return nil
	}
	return inv.pools[queue]
}

// OfferPool offers the devices of Pool, whatever their state.
func (inv *Inventory) OfferPool(queue scope.Scope) Offer { return inv.indexOf(queue).listFitting }

func (inv *Inventory) indexOf(queue scope.Scope) labelIndex {
	if inv == nil {
		return nil
	}
	return inv.byLabel[queue]
}

// Current holds the inventory in force. It is safe for concurrent use.
type Current = atomic.Pointer[Inventory]

// ScopesOf returns the scope of each device.
func ScopesOf(devices []*Device) []scope.Scope {
	out := make([]scope.Scope, len(devices))
	for i, d := range devices {
		out[i] = d.Scope
	}
	return out
}

package client

import (
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Part is one scope of a hold, with its own token and base URLs. Every effect belongs to
// exactly one part.
type Part struct {
	hold  *Hold
	scope scope.Scope
}

// Of returns the part for a scope that was acquired with With.
func (h *Hold) Of(s scope.Scope) (Part, error) {
	p := Part{hold: h, scope: s}
	if p.lastEvent() == nil {
		return p, fmt.Errorf("%s was not asked for with %s", s, h.scope)
	}
	return p, nil
}

// Parts returns the part of each scope, in the order of the request.
func (h *Hold) Parts() []Part {
	h.mu.Lock()
	defer h.mu.Unlock()
	parts := []Part{h.Part}
	for _, m := range h.last.GetMore() {
		s, _ := scope.Parse(m.GetScope()) // the sidecar has checked it
		parts = append(parts, Part{hold: h, scope: s})
	}
	return parts
}

// lastEvent is what the sidecar said last of the scope; nil when it said nothing.
func (p Part) lastEvent() *pb.HoldEvent {
	p.hold.mu.Lock()
	defer p.hold.mu.Unlock()
	if p.scope == p.hold.scope {
		return p.hold.last
	}
	for _, m := range p.hold.last.GetMore() {
		if m.GetScope() == p.scope.String() {
			return m
		}
	}
	return nil
}

// Scope returns the scope.
func (p Part) Scope() scope.Scope { return p.scope }

// Token returns the fencing token. Send it with every write that does not go through the
// proxy. Fence says how the target has to compare it.
func (p Part) Token() epoch.Epoch { return epoch.Epoch(p.lastEvent().GetEpoch()) }

// Fence returns how the token protects a target: by itself, separately for each of the
// Slots, or not at all, because others hold the scope too.
func (p Part) Fence() ownership.Fence { return ownership.Fence(p.lastEvent().GetFence()) }

// Slots returns the numbers of the granted units, for a scope with a capacity.
func (p Part) Slots() []int {
	var out []int
	for _, slot := range p.lastEvent().GetSlots() {
		out = append(out, int(slot))
	}
	return out
}

// Lease returns the id of the lease.
func (p Part) Lease() string { return p.lastEvent().GetLease() }

// Key returns the secret that identifies the hold in base URLs. Pass it to Parent to make
// another request a part of the same operation.
func (p Part) Key() string { return p.lastEvent().GetHoldKey() }

// BaseURLs returns the fenced URL of each provider.
func (p Part) BaseURLs() map[string]string { return p.lastEvent().GetBaseUrls() }

// Addresses returns the address of each provider without HTTP: host:port, or the path of a
// socket.
func (p Part) Addresses() map[string]string { return p.lastEvent().GetAddresses() }

// Hosts returns the real addresses of the providers, as host:port or *.domain:port, and the address of the
// sidecar through which a confined job reaches them. A sidecar of an earlier release names none.
func (p Part) Hosts() (hosts []string, proxy string) {
	e := p.lastEvent()
	return e.GetHosts(), e.GetHostsProxy()
}

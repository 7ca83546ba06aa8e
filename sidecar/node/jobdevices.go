package node

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// A request with ShareDevices uses the devices of the job around it. If that job has a device which the request
// wants, the request never gets another one (DESIGN 3, Request 6).

// enterJobDevices nests a new request in the holds of its job on the devices that it wants. So far, the members of
// r are the requests around it, and the detached ones of its job.
func (n *sharing) enterJobDevices(r *request) {
	if !r.ShareDevices {
		return
	}
	for _, first := range r.members.oldestFirst() {
		for _, outer := range first.request.holds {
			// A lost device counts too: the job has prepared that one, and no other.
			isOfJob := outer.wasOwned() && (outer.stage.isHeld() || outer.mayStillBeUsed())
			isWanted := slices.ContainsFunc(r.scopeRequests(), outer.isDeviceFor)
			if isOfJob && isWanted {
				n.enterJobDevice(r, outer)
			}
		}
	}
}

func (n *sharing) enterJobDevice(r *request, outer *hold) {
	isSameDevice := func(other *hold) bool { return other.term.Scope == outer.term.Scope }
	if !slices.ContainsFunc(r.jobDevices, isSameDevice) {
		r.jobDevices = append(r.jobDevices, outer)
	}
	if outer.request.UID != r.UID {
		return
	}
	r.Grace = r.Grace || outer.isPausable() || outer.isGated()
	for _, other := range n.holds.byLease[outer.lease] {
		if other == outer || outer.request.isInside(other) {
			r.nestIn(other)
		}
	}
}

// isDeviceFor reports whether h is on a device that a names or selects.
func (h *hold) isDeviceFor(a ScopeRequest) bool {
	s := h.term.Scope
	if !isDevice(s) || s.Tenant() != a.Scope.Tenant() {
		return false
	}
	if a.Labels == "" {
		return s == a.Scope
	}
	labels := h.term.Grant.Labels
	keepsSign := func(name string) bool { return strings.HasPrefix(labels.Value(name), "=") }
	selector, err := device.Selector(a.Labels).ResolveDoubleEquals(keepsSign)
	return err == nil && selector.Matches(labels)
}

// bindJobDevices gives each hold that asks for a device one of the job, if possible one that is not in use. It
// reports false if r has failed instead.
func (n *sharing) bindJobDevices(r *request) bool {
	if len(r.jobDevices) == 0 {
		return true
	}
	chosen := r.matchJobDevices(n.findShareableHold)
	if chosen == nil {
		chosen = r.matchJobDevices(n.findEnclosingHold)
	}
	if chosen == nil {
		n.requests.failRequest(r, ownership.Refused, n.describeMissingDevices(r), nil)
		return false
	}
	for i, h := range r.holds {
		if chosen[i] != nil && h.wanted.Scope != chosen[i].term.Scope {
			n.unindexHold(h)
			h.wanted = ScopeRequest{Scope: chosen[i].term.Scope}
			h.term.Scope = h.wanted.Scope
			n.indexHold(h)
		}
	}
	return true
}

// askFor returns a hold of r on s that the node does not list. It is for questions about sharing.
func (r *request) askFor(s scope.Scope) *hold {
	return &hold{request: r, wanted: ScopeRequest{Scope: s}, term: ownership.Term{Purpose: r.Purpose}}
}

// matchJobDevices chooses among the devices for which findOuter finds a hold. The result has nil for a scope that is
// no device. It is nil if there are too few.
func (r *request) matchJobDevices(findOuter func(*hold) *hold) []*hold {
	asks := r.scopeRequests()
	chosen := make([]*hold, len(asks))
	// choose may take the device of an earlier ask, if that can have another one.
	var choose func(i int, tried holdSet) bool
	choose = func(i int, tried holdSet) bool {
		for _, outer := range r.jobDevices {
			if tried[outer] || !outer.isDeviceFor(asks[i]) || findOuter(r.askFor(outer.term.Scope)) == nil {
				continue
			}
			tried[outer] = true
			if earlier := slices.Index(chosen, outer); earlier < 0 || choose(earlier, tried) {
				chosen[i] = outer
				return true
			}
		}
		return false
	}
	for i, a := range asks {
		if a.Scope.Kind() == scope.Device && !choose(i, holdSet{}) {
			return nil
		}
	}
	return chosen
}

func (n *sharing) describeMissingDevices(r *request) string {
	var names []string
	for _, outer := range r.jobDevices {
		name := outer.term.Scope.String()
		if outer.request.UID != r.UID {
			name += " (as another user)"
		} else if n.findEnclosingHold(r.askFor(outer.term.Scope)) == nil {
			name += " (its lease has ended)"
		}
		names = append(names, name)
	}
	return fmt.Sprintf("the job around this request has too few of the wanted devices: only %s. "+
		"Acquire all of them for that job, or turn share_devices off to get other devices", strings.Join(names, ", "))
}

// wakeDeviceWaiters decides the requests again that wait for one device of their job, and could use that of h instead.
func (n *turns) wakeDeviceWaiters(h *hold) {
	if !isDevice(h.wanted.Scope) {
		return
	}
	for _, key := range h.request.enclosing {
		for first := range n.byEnclosing[key] {
			if r := first.request; r.occupant != nil && len(r.jobDevices) > 1 {
				n.wakeRequest(first)
			}
		}
	}
}

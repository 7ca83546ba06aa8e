package node

import (
	"slices"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// No gate stands before the local port of a device. So the search at the end of a hold also asks who has that
// port open, and those processes count as survivors (DESIGN 4.11).

// PortSearch asks for the processes of a former holder that have a port of its device open.
type PortSearch struct {
	Scope   scope.Scope
	Lease   string
	Labels  device.Labels // of the grant
	MayKill bool          // those that provably belong to the holder have had their time
}

// mayHaveUsedPorts reports whether a job has had h to itself, with labels that may name a port. The processes of
// a reset hook are all found by their tree.
func (h *hold) mayHaveUsedPorts() bool {
	isJobAlone := h.term.Purpose != lease.Clean && h.term.Grant.Fence == ownership.FenceToken
	return isJobAlone && h.wasOwned() && len(h.term.Grant.Labels.Paths()) > 0
}

// trackPorts adds the ports to the search of a hold that has just ended, if it is the last one of its lease.
func (n *survivors) trackPorts(h *hold) {
	if !n.cfg.SearchesProcesses || !h.mayHaveUsedPorts() || n.isLeaseHeldByOther(h) {
		return
	}
	if n.byHold[h] == nil {
		n.byHold[h] = &holdProcesses{}
	}
	killAt := min(n.fromNow(n.cfg.Budget.KillGrace), n.latestKillTime(h))
	n.byHold[h].killPortUsersAt = max(killAt, n.now.Boot)
}

func (n *survivors) isLeaseHeldByOther(h *hold) bool {
	return slices.ContainsFunc(n.holds.byLease[h.lease], func(other *hold) bool { return other != h && other.stage.isHeld() })
}

func (n *survivors) isSearchingPorts(h *hold) bool {
	p := n.byHold[h]
	return p != nil && p.killPortUsersAt != 0
}

// newPortSearch returns nil for a hold whose ports are not searched.
func (n *survivors) newPortSearch(h *hold) *PortSearch {
	if !n.isSearchingPorts(h) {
		return nil
	}
	return &PortSearch{Scope: h.term.Scope, Lease: h.lease, Labels: h.term.Grant.Labels, MayKill: n.hasPassed(n.byHold[h].killPortUsersAt)}
}

func withoutPortUsers(all []Survivor) []Survivor {
	return slices.DeleteFunc(slices.Clone(all), func(s Survivor) bool { return s.Port != "" })
}

// letCallerLeave ends the caller's wait for a release that only an open port delays, as a reset hook does. The
// caller itself may have the port open, and would close it only after that wait.
func (n *survivors) letCallerLeave(h *hold) {
	found := n.byHold[h].found
	onlyPortDelays := len(found) > 0 && len(withoutPortUsers(found)) == 0
	if onlyPortDelays && h.term.State == ownership.Releasing && h.ending.HandOnTo == "" {
		h.term.Cleaning = true
		n.holds.markChanged(h)
	}
}

// isPortInUse reports whether a former hold of the scope of h is still searching its ports. The authority
// grants the scope if that lease has ended before it has heard of the processes.
func (n *survivors) isPortInUse(h *hold) bool {
	if h.term.Scope.Kind() != scope.Device || h.term.Purpose == lease.Clean { // delaysReset covers a reset
		return false
	}
	for former := range n.quiescence.active {
		if former.term.Scope == h.term.Scope && n.isSearchingPorts(former) {
			return true
		}
	}
	return false
}

// openDelayedGates opens what isPortInUse has kept closed.
func (n *survivors) openDelayedGates() {
	for _, h := range n.claims.unopened.oldestFirst() {
		n.claims.tryOpenGates(h)
	}
}

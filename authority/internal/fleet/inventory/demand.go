package inventory

import (
	"iter"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Demand stands for the devices that one selector of a request could get. They are its candidates.
type Demand struct {
	Queue    scope.Scope
	Selector device.Selector // empty: any
	Node     string          // that must reach the device; empty: any
}

// ListDemands returns the demand of each selector of the requests. Equal ones appear once.
func (inv *Inventory) ListDemands(requests ...waitqueue.Waiter) []Demand {
	var out []Demand
	seen := map[Demand]bool{}
	for _, w := range requests {
		for _, ask := range w.Devices {
			demand := Demand{Queue: w.ScopeRequests[0].Scope, Selector: ask.Wanted()}
			if inv != nil && inv.limitsNodes[demand.Queue] {
				demand.Node = w.Node
			}
			if !seen[demand] {
				out = append(out, demand)
			}
			seen[demand] = true
		}
	}
	return out
}

// ListCandidates yields the devices of a demand. They depend on nothing but the inventory, so they
// are the same throughout a transaction.
func (inv *Inventory) ListCandidates(demand Demand) iter.Seq[*Device] {
	return func(yield func(*Device) bool) {
		for d := range inv.OfferPool(demand.Queue)(demand.Selector) {
			isCandidate := demand.Node == "" || d.isReachable(demand.Node)
			if isCandidate && !yield(d) {
				return
			}
		}
	}
}

// ListCandidateScopes returns the scopes of the candidates of all demands, each once.
func (inv *Inventory) ListCandidateScopes(demands []Demand) []scope.Scope {
	var out []scope.Scope
	seen := map[*Device]bool{}
	for _, demand := range demands {
		for d := range inv.ListCandidates(demand) {
			if !seen[d] {
				out = append(out, d.Scope)
			}
			seen[d] = true
		}
	}
	return out
}

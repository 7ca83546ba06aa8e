package inventory

import (
	"fmt"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/device"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxListed bounds the names or values in a message.
const maxListed = 20

// Rules says which devices a request may have, whatever their state.
type Rules struct {
	PolicyOf   func(scope.Scope) lease.Policy
	MayAcquire func(node string, s scope.Scope) error
}

// CheckNode fails if d is a device of other nodes, or the grants of the node do not cover it.
func (r Rules) CheckNode(node string, d *Device) error {
	if err := d.CheckReachable(node); err != nil {
		return err
	}
	return r.MayAcquire(node, d.Scope)
}

// CheckUsable says why w can never have d.
func (r Rules) CheckUsable(w waitqueue.Waiter, d *Device) error {
	if err := r.CheckNode(w.Node, d); err != nil {
		return err
	}
	switch p := r.PolicyOf(d.Scope); {
	case p.Slots() == 0:
		return fmt.Errorf("%s has the requirement %s, so it is never held", d.Scope, p.Requirement)
	case p.ConfinedOnly && !w.Confined:
		return fmt.Errorf("%s is only for confined jobs; start the job with `forgeyard run --confine`", d.Scope)
	case w.SessionTTL != 0 && (w.SessionTTL < p.MinTTL || w.SessionTTL > p.MaxTTL): // the first check of a request lacks it
		return fmt.Errorf("%s allows a session ttl of %s to %s; change session.ttl of the sidecar, which is %s", d.Scope, p.MinTTL, p.MaxTTL, w.SessionTTL)
	}
	return nil
}

// MayUse is CheckUsable without the reason, which is costly for the many devices of other nodes.
func (r Rules) MayUse(w waitqueue.Waiter, d *Device) bool {
	return d.isReachable(w.Node) && r.CheckUsable(w, d) == nil
}

// CheckSatisfiable fails if w could not be granted even when all devices are free.
func (r Rules) CheckSatisfiable(inv *Inventory, w waitqueue.Waiter) error {
	pool := inv.Pool(w.ScopeRequests[0].Scope)
	if len(pool) == 0 {
		return fmt.Errorf("tenant %s has no devices; list them under `devices` in the configuration of the authority", w.ScopeRequests[0].Scope.Tenant())
	}
	var unusable error
	choice := Match(w.Devices, inv.OfferPool(w.ScopeRequests[0].Scope), func(d *Device) bool {
		if unusable != nil {
			return r.MayUse(w, d)
		}
		unusable = r.CheckUsable(w, d)
		return unusable == nil
	})
	missing := slices.Index(choice, nil)
	if missing < 0 {
		return nil
	}
	wanted := w.Devices[missing].Wanted()
	switch {
	case !slices.ContainsFunc(pool, func(d *Device) bool { return wanted.Matches(d.Labels) }):
		return fmt.Errorf("no device has %s; %s", wanted, describeLabels(pool, wanted))
	case unusable != nil:
		return fmt.Errorf("this job may not use enough devices with %s: %w", wanted, unusable)
	}
	return fmt.Errorf("the request needs %d different devices, and too few have %s", len(w.Devices), wanted)
}

// describeLabels lists the values that the devices have for the wanted names, or the names that they have.
func describeLabels(pool []*Device, wanted device.Selector) string {
	isWanted := map[string]bool{}
	for r := range wanted.Requirements() {
		isWanted[r.Name] = true
	}
	var names, pairs []string
	for _, d := range pool {
		for name, value := range d.Labels.All() {
			if value == string(wanted) { // a value without its name reads as a bare name
				return "did you mean " + name + "=" + value + "?"
			}
			names = append(names, name)
			if isWanted[name] {
				pairs = append(pairs, name+"="+value)
			}
		}
	}
	for r := range wanted.Requirements() {
		if !r.Negated && !slices.Contains(names, r.Name) {
			return "the labels of the devices are: " + joinDistinct(names)
		}
	}
	return "there are devices with: " + joinDistinct(pairs)
}

func joinDistinct(words []string) string {
	slices.Sort(words)
	words = slices.Compact(words)
	switch {
	case len(words) == 0:
		return "none"
	case len(words) > maxListed:
		return fmt.Sprintf("%s and %d more; see `forgeyard devices`", strings.Join(words[:maxListed], ", "), len(words)-maxListed)
	}
	return strings.Join(words, ", ")
}

// FindBlockingDevice returns the function that waitqueue.FindDeadlock needs.
func (r Rules) FindBlockingDevice(inv *Inventory) waitqueue.BlockingDeviceFunc {
	return func(w waitqueue.Waiter, isTaken func(scope.Scope) bool) (blocking scope.Scope) {
		choice := Match(w.Devices, inv.OfferPool(w.ScopeRequests[0].Scope), func(d *Device) bool {
			if !r.MayUse(w, d) {
				return false
			}
			if isTaken(d.Scope) {
				blocking = d.Scope
			}
			return blocking != d.Scope
		})
		if choice.IsComplete() {
			return scope.Scope{}
		}
		return blocking
	}
}

// ListAwaitedScopes returns the scopes whose holders w may wait for: those that it names, and each
// device that matches one of its selectors.
func (inv *Inventory) ListAwaitedScopes(w waitqueue.Waiter) []scope.Scope {
	out := w.Scopes()
	for _, d := range inv.Pool(w.ScopeRequests[0].Scope) {
		if d.FitsAnySelector(w) {
			out = append(out, d.Scope)
		}
	}
	return out
}

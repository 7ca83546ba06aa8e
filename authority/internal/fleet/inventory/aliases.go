package inventory

import (
	"fmt"
	"maps"
	"slices"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Alias is a scope that is in use under an outdated listing, and may be a device that has another name now.
type Alias struct {
	Scope scope.Scope
	// SharesKey says that the device has a key of that listing. Otherwise the scope has left the inventory,
	// and no label shows where it went.
	SharesKey bool
}

// Withholds reports whether the device must wait for the alias, which is in this state. Without a shared
// key only a new name is in doubt. A quarantined device that leaves the inventory without a trace is retired.
func (a Alias) Withholds(state lease.ScopeState, wasGranted bool) bool {
	return a.SharesKey || !wasGranted && state != lease.Quarantined
}

// Describe says for users why a device waits.
func (a Alias) Describe() string {
	return fmt.Sprintf("it may be the device that is in use as %s under a former inventory, so it is granted when that scope is released and open", a.Scope)
}

// Aliases are those of the devices of one queue. They are not safe for concurrent use. A nil Aliases has none.
type Aliases struct {
	byDevice map[scope.Scope][]Alias
	untraced []Alias
	inUse    map[scope.Scope]bool
}

// FindAliases compares the devices of a queue with the scopes that are in use, each with its listing.
func (inv *Inventory) FindAliases(queue scope.Scope, listings map[scope.Scope]string) *Aliases {
	out := &Aliases{byDevice: map[scope.Scope][]Alias{}, inUse: map[scope.Scope]bool{}}
	index := inv.indexOf(queue)
	for _, former := range slices.SortedFunc(maps.Keys(listings), scope.Scope.Compare) {
		if !inv.IsOutdated(former, listings[former]) {
			continue
		}
		out.inUse[former] = true
		successors := index.findSuccessors(ParseListing(listings[former]))
		if len(successors) == 0 && inv.Find(former) == nil {
			out.untraced = append(out.untraced, Alias{Scope: former})
		}
		for d := range successors {
			if d.Scope != former {
				out.byDevice[d.Scope] = append(out.byDevice[d.Scope], Alias{Scope: former, SharesKey: true})
			}
		}
	}
	return out
}

// findSuccessors returns the devices that fit a key of a listing.
func (x labelIndex) findSuccessors(l Listing) map[*Device]bool {
	found := map[*Device]bool{}
	for _, key := range l.Keys {
		for _, d := range x.candidatesFor(key) {
			if d.Labels.Contains(key) {
				found[d] = true
			}
		}
	}
	return found
}

// Of returns the aliases of a device.
func (a *Aliases) Of(d scope.Scope) []Alias {
	if a == nil || len(a.inUse) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Concat(a.byDevice[d], a.untraced), func(alias Alias) bool { return !a.inUse[alias.Scope] })
}

// Has reports whether a scope counts as in use under an outdated listing.
func (a *Aliases) Has(s scope.Scope) bool { return a != nil && a.inUse[s] }

// Remove records that the use of a scope under its outdated listing has ended.
func (a *Aliases) Remove(s scope.Scope) { delete(a.inUse, s) }

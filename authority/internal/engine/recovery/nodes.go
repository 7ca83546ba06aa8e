package recovery

import (
	"cmp"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
)

// NodeDecision is a decision of an operator about a node, with its time by the store's clock.
type NodeDecision struct {
	store.NodeChange
	At time.Time
}

func (d NodeDecision) key() string { return store.NodeKey(d.Name, d.Tenants) }

// NeedsWrite reports whether a decision must be stored. A revocation or removal must be, even if the node has
// that state: a replica may know a lost readmission that undoes the stored decision, and merge it later.
func NeedsWrite(c store.NodeChange) bool {
	return c.From != c.To || c.To != store.NodeAdmitted
}

// ListDecisions returns the last decision about each node that the replicas have checked in.
func ListDecisions(lost []Lost) (all []NodeDecision) {
	for _, l := range lost {
		all = append(all, l.Decisions...)
	}
	// Sort by node with the newest decision first, and keep that one.
	slices.SortStableFunc(all, func(a, b NodeDecision) int { return cmp.Or(cmp.Compare(a.key(), b.key()), b.At.Compare(a.At)) })
	return slices.CompactFunc(all, func(a, b NodeDecision) bool { return a.key() == b.key() })
}

// FindLoss returns the change that makes the decision again, if the nodes of its name have neither that
// decision nor a later one.
func (d NodeDecision) FindLoss(named []store.Node) (store.NodeChange, bool) {
	i := slices.IndexFunc(named, func(n store.Node) bool { return n.Of(d.Tenants) })
	if i < 0 {
		d.From = ""
		return d.NodeChange, len(named) == 0
	}
	d.From = named[i].State
	return d.NodeChange, NeedsWrite(d.NodeChange) && named[i].ChangedAt.Before(d.At)
}

// ListRemovals returns every removal that the replicas have checked in. A later decision does not undo one.
func ListRemovals(lost []Lost) (all []NodeDecision) {
	for _, l := range lost {
		for _, d := range l.Decisions {
			if d.To == store.NodeRemoved {
				all = append(all, d)
			}
		}
	}
	return all
}

// Declaration is a change of the reset hooks of a node, with the visit that has brought it.
type Declaration struct {
	Visit store.Visit
	Hooks store.DeclaredHooks
	At    time.Time // of the visit, by the store's clock
}

// FindLoss reports what the nodes of its name lack of d. A later visit has brought hooks of its own.
func (d Declaration) FindLoss(named []store.Node) (lacksNode, lacksHooks bool) {
	i := slices.IndexFunc(named, func(n store.Node) bool { return n.Of(d.Visit.Tenants) })
	if i < 0 {
		return true, true
	}
	hasLaterVisit := named[i].SeenAt.After(d.At)
	return false, !hasLaterVisit && !slices.Equal(named[i].ResetHooks, d.Hooks.Hooks)
}

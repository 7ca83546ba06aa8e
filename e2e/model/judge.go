package model

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Users lists the nodes whose gates let effects pass at this instant.
func (w World) Users() (nodes []int) {
	for i := range w.cfg.Nodes {
		if len(w.machines[i].View.uses) > 0 {
			nodes = append(nodes, i)
		}
	}
	return nodes
}

// checkProperties checks the properties after a move.
func (w *World) checkProperties(d decision) error {
	if d.broken != nil {
		return d.broken
	}
	if d.granted != 0 {
		if err := w.checkGrant(d.granted); err != nil {
			return err
		}
	}
	return w.checkGates()
}

func (w *World) checkGrant(granted epoch.Epoch) error {
	if users := w.Users(); len(users) > 0 {
		return fmt.Errorf("epoch %d is granted while nodes %v still use the scope (I5)", granted, users)
	}
	if w.cfg.Rule.OnUncleanEnd == lease.FreeAfter {
		return nil
	}
	for i := range w.cfg.Nodes {
		for _, e := range w.machines[i].View.unknown {
			if e > w.authority.View.accepted {
				return fmt.Errorf("epoch %d is granted over an unknown call of node %d under epoch %d (I6)", granted, i, e)
			}
		}
	}
	return nil
}

// checkGates allows one open gate, under a lease that has not ended. A restored database may lack it.
func (w *World) checkGates() error {
	open, stored := 0, &w.authority.View
	for i := range w.cfg.Nodes {
		for _, e := range w.machines[i].View.uses {
			if e < stored.issued {
				return fmt.Errorf("node %d uses epoch %d after the grant of epoch %d (I5)", i, e, stored.issued)
			}
			open++
			if !stored.restored && !slices.Contains(stored.held, e) {
				return fmt.Errorf("node %d uses epoch %d, which has ended (I5)", i, e)
			}
		}
	}
	if open > 1 {
		return fmt.Errorf("%d holds of nodes %v use the scope at once (I1)", open, w.Users())
	}
	return nil
}

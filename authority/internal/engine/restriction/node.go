package restriction

import (
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// Node is the last decision of an operator about a node. The fields are those of store.Node.
type Node struct {
	Name      string          `json:"name"`
	Tenants   []string        `json:"tenants,omitempty"`
	State     store.NodeState `json:"state"`
	Reason    string          `json:"reason,omitempty"`
	ChangedBy string          `json:"changed_by,omitempty"`
	ChangedAt time.Time       `json:"changed_at"`
	AdmitFrom time.Time       `json:"admit_from,omitzero"`
	// Supersedes has the times of the decisions that are known to have come before. A clock can be set back, so
	// the times alone do not show that.
	Supersedes []time.Time `json:"supersedes,omitempty"`
}

// maxSuperseded bounds Node.Supersedes.
const maxSuperseded = 8

// newNodeFact returns the decision in a row. earlier is the one that the replica knew, or nil.
func newNodeFact(row store.Node, earlier *Node) Fact {
	n := Node{
		Name:      row.Name,
		Tenants:   row.Tenants,
		State:     row.State,
		Reason:    row.Reason,
		ChangedBy: row.ChangedBy,
		ChangedAt: row.ChangedAt,
		AdmitFrom: row.AdmitFrom,
	}
	if earlier != nil {
		times := append(slices.Clone(earlier.Supersedes), earlier.ChangedAt)
		times = slices.DeleteFunc(times, row.ChangedAt.Equal)
		n.Supersedes = times[max(len(times)-maxSuperseded, 0):]
	}
	return Fact{Node: &n}
}

func (n *Node) isSameAs(row store.Node) bool {
	return n.State == row.State && n.ChangedAt.Equal(row.ChangedAt) && n.AdmitFrom.Equal(row.AdmitFrom)
}

// NodeUpdate is what a merge does to the row of a node.
type NodeUpdate struct {
	Before store.Node // without a name: there is no row
	After  store.Node
	Audit  *lease.Audit // nil: the row stays as it is
}

// MergeNode returns an update for each row that a decision is about. named are the nodes of its name.
func MergeNode(n Node, named []store.Node) []NodeUpdate {
	rows := selectRows(n, named)
	if len(rows) == 0 {
		rows = []store.Node{{}}
	}
	updates := make([]NodeUpdate, len(rows))
	for i, row := range rows {
		updates[i] = mergeIntoRow(n, row)
	}
	return updates
}

// selectRows returns the row with the tenants of n. Without one, a decision without tenants is about every
// node of its name, on either side.
func selectRows(n Node, named []store.Node) []store.Node {
	if i := slices.IndexFunc(named, func(row store.Node) bool { return row.Of(n.Tenants) }); i >= 0 {
		return named[i : i+1]
	}
	return slices.DeleteFunc(slices.Clone(named), func(row store.Node) bool { return len(n.Tenants) > 0 && len(row.Tenants) > 0 })
}

func mergeIntoRow(n Node, row store.Node) NodeUpdate {
	after := row
	if row.Name == "" {
		after.Name, after.Tenants = n.Name, n.Tenants
	}
	if n.isLaterThan(row) {
		after.State, after.Reason = n.State, n.Reason
		after.ChangedBy, after.ChangedAt = n.ChangedBy, n.ChangedAt
	}
	if n.AdmitFrom.After(row.AdmitFrom) {
		after.AdmitFrom = n.AdmitFrom
	}
	if n.State == store.NodeRemoved {
		after.AdmitFrom = AdmitFromAfterRemoval(after, n.ChangedAt)
	}
	if row.State == store.NodeRemoved {
		after.AdmitFrom = AdmitFromAfterRemoval(after, row.ChangedAt)
	}
	u := NodeUpdate{Before: row, After: after}
	isUnchanged := after.State == row.State && after.ChangedAt.Equal(row.ChangedAt) && after.AdmitFrom.Equal(row.AdmitFrom)
	if isUnchanged {
		return u
	}
	changedAt := timetext.Format(after.ChangedAt.UTC())
	reason := fmt.Sprintf("the node was %s by %s on %s: %s", after.State, after.ChangedBy, changedAt, after.Reason)
	u.Audit = &lease.Audit{Actor: lease.Authority, Action: chooseAction(after.State != store.NodeAdmitted), Node: n.Name, Reason: reason}
	return u
}

// AdmitFromAfterRemoval returns the AdmitFrom with which row rejects the certificates from before a
// removal, even if another decision has replaced that removal.
func AdmitFromAfterRemoval(row store.Node, removedAt time.Time) time.Time {
	isSameDecision := row.ChangedAt.Equal(removedAt)
	isApplied := !row.AdmitFrom.Before(removedAt.Truncate(time.Second)) // a certificate has whole seconds
	if row.State == store.NodeRemoved || isSameDecision || isApplied {
		return row.AdmitFrom
	}
	return removedAt
}

// isLaterThan reports whether n has come after the decision in a row. Only proof admits a node again.
func (n Node) isLaterThan(row store.Node) bool {
	switch {
	case row.ChangedAt.IsZero(), slices.ContainsFunc(n.Supersedes, row.ChangedAt.Equal):
		return true
	case row.ChangedAt.Equal(n.ChangedAt): // a removed node has enrolled again
		return n.AdmitFrom.After(row.AdmitFrom)
	case n.State == store.NodeAdmitted && row.State != store.NodeAdmitted:
		return false
	}
	return n.ChangedAt.After(row.ChangedAt)
}

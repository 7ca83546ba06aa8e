package dashboard

import (
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
)

// nodePageData is a node with its recent past.
type nodePageData struct {
	nodeData
	History *operator.NodeHistory // nil: it could not be read
}

// nodeEvent is a row of the events of a node. Exactly one of its pointers is set.
type nodeEvent struct {
	At        time.Time
	Restart   *nodehealth.Fault
	Uncertain *nodehealth.Period
	Entry     *auditRow
}

func (d *Dashboard) showNodePage(r *request) (view, error) {
	node, err := d.loadNodeData(r)
	if err != nil {
		return view{}, err
	}
	data := nodePageData{nodeData: node}
	history, err := d.Operator.NodeHistory(r.Context(), r.User, node.Name, node.Tenants, listNodeEventActions())
	if err == nil { // an operator needs the rest of the page also while the store is slow
		data.History = &history
	}
	return view{Template: "node", Nav: "nodes", Shape: fixedShape, Data: data}, nil
}

// listNodeEventActions leaves out the ordinary ends of leases, which the table of jobs has.
func listNodeEventActions() []string {
	failures := []string{auditaction.ScopeBlockedByLease, auditaction.ResetFailed, auditaction.WriteRejected}
	return slices.Concat(failures, actionsOfTopic(forceReleaseTopic), actionsOfTopic(nodesTopic))
}

// Events merges the reports of the node with its entries in the audit log, the newest first.
func (n nodePageData) Events() []nodeEvent {
	var events []nodeEvent
	for _, restart := range n.Health.Restarts {
		events = append(events, nodeEvent{At: restart.At, Restart: new(restart.Fault())})
	}
	for _, period := range n.Health.Uncertain {
		events = append(events, nodeEvent{At: period.Start, Uncertain: &period})
	}
	if n.History != nil {
		for _, row := range buildAuditRows(n.History.Lines) {
			events = append(events, nodeEvent{At: row.At, Entry: &row})
		}
	}
	slices.SortStableFunc(events, func(a, b nodeEvent) int { return b.At.Compare(a.At) })
	return events
}

package codec

import (
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// Evidence is the response of the authority to a query for evidence.
type Evidence = pb.Evidence

// FromEvidence decodes m for the node. Jobs get m itself.
func FromEvidence(m *pb.Evidence) (node.Evidence, error) {
	record, err := wire.FromClosed(m.GetScope())
	if err != nil {
		return node.Evidence{}, fmt.Errorf("read evidence: %w", err)
	}
	out := node.Evidence{Record: record, Complete: m.GetComplete(), MayCheck: m.GetMayCheck(), ReopenDenied: m.GetScope().GetReopenDenied()}
	if m.GetHolder() != nil {
		l, err := wire.FromLease(m.GetHolder())
		if err != nil {
			return out, fmt.Errorf("read evidence: %w", err)
		}
		out.Holder = &l
	}
	for _, u := range m.GetUnsettled() {
		l, err := wire.FromLease(u)
		if err != nil {
			return out, fmt.Errorf("read evidence: %w", err)
		}
		out.Unsettled = append(out.Unsettled, l)
	}
	out.Checklist = wire.FromChecklist(m.GetScope().GetChecklist())
	out.ReopensIn = m.GetScope().GetReopensIn().AsDuration()
	out.Effects, err = wire.FromReportedEffects(m.GetEffects())
	if err != nil {
		return out, fmt.Errorf("read evidence: %w", err)
	}
	out.Finished, err = wire.FromReportedEffects(m.GetFinished())
	if err != nil {
		return out, fmt.Errorf("read evidence: %w", err)
	}
	return out, nil
}

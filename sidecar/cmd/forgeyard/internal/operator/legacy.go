package operator

import (
	"slices"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

// readChecklist returns the checklist of s, whose effects without an outcome are calls. silent are the nodes
// that have not reported since a data loss.
func readChecklist(s *pb.ClosedState, calls []*pb.Effect, silent []string) lease.Checklist {
	if list := wire.FromChecklist(s.GetChecklist()); list != nil {
		return *list
	}
	// Peer 0.6: it sends no checklist, and needs an outcome for each effect.
	list := lease.Checklist{Unreported: silent}
	for _, e := range calls {
		list.NeedOutcome = append(list.NeedOutcome, e.GetId())
	}
	slices.Sort(list.NeedOutcome)
	return list
}

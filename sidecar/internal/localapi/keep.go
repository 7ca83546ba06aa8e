package localapi

import (
	"context"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// checkKeep refuses what no authority would keep. The policy of each scope bounds the time.
func checkKeep(m node.Manner) error {
	switch {
	case m.KeepFor < 0:
		return &inputError{"keep_for", m.KeepFor.String(), "must not be negative"}
	case (m.KeepFor > 0 || m.IfKept) && m.Lineage == "":
		return &inputError{"lineage", "", "must name the pipeline, because keep_for or if_kept is given"}
	}
	return nil
}

// GiveBack implements pb.HoldServiceServer.
func (v *service) GiveBack(ctx context.Context, r *pb.GiveBackRequest) (*pb.GiveBackResponse, error) {
	s, err := scope.Parse(r.GetScope())
	if err != nil {
		return nil, toStatus(err)
	}
	if r.GetLineage() == "" {
		return nil, toStatus(&inputError{"lineage", "", "must name the pipeline"})
	}
	if err := checkLengths(textField{"lineage", r.GetLineage(), lease.MaxName}); err != nil {
		return nil, toStatus(err)
	}
	if err := checkCommandID(r.GetCommandId()); err != nil {
		return nil, toStatus(err)
	}
	a, err := v.s.cfg.Keeper.GiveBackOnce(ctx, r.GetCommandId(), node.GiveBackCommand{Scope: s, Lineage: r.GetLineage()})
	if err != nil {
		return nil, toStatus(err)
	}
	if a.Reason == lease.OtherSite {
		return nil, statusWithEvent(a.Detail, &pb.HoldEvent{Scope: s.String(), Reason: string(a.Reason), Cause: string(a.Reason), Detail: a.Detail, Site: a.Site})
	}
	return &pb.GiveBackResponse{GivenBack: a.Code == lease.Done}, nil
}

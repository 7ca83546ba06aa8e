package nodeapi

import (
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// checkSite returns the refusal of a registration that is meant for another site, or nil. It comes
// before everything else, so that nothing of the node is checked or stored here.
func (s *Sessions) checkSite(r *pb.Register) *pb.Registered {
	why := rpc.SiteMismatch(r.GetSite(), s.Site)
	if why == "" {
		return nil
	}
	return &pb.Registered{Code: string(lease.Rejected), Reason: string(lease.WrongSite), Detail: why, Site: s.Site}
}

// handleOwnerQuery says whether this site grants some scopes.
func (s *stream) handleOwnerQuery(q *pb.CheckOwnerRequest) *pb.DownFrame {
	why, err := s.service.Coordinator.WhyNotOwner(s.caller(), q.GetScopes())
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Owner{Owner: &pb.CheckOwnerResponse{Owner: why == "", Detail: why}}}
}

package rpc

import (
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
)

// notItsSite says why a node that works only with the site wanted must not use an authority of the
// site own. It is empty if the node may.
func notItsSite(wanted, own string) string {
	if wanted == "" || wanted == own {
		return ""
	}
	return lease.WrongSiteDetail(wanted, own)
}

// wrongSite returns the refusal of a registration that is meant for another site, or nil. It comes
// before everything else, so that nothing of the node is checked or stored here.
func (s *Sessions) wrongSite(r *pb.Register) *pb.Registered {
	why := notItsSite(r.GetSite(), s.Site)
	if why == "" {
		return nil
	}
	return &pb.Registered{Code: string(lease.Rejected), Reason: string(lease.WrongSite), Detail: why, Site: s.Site}
}

package operatorapi

import (
	"context"
	"errors"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/engine/domaincache"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

// SiteService implements pb.SiteServiceServer; the caller is in the context.
type SiteService struct {
	pb.UnsafeSiteServiceServer
	Service     *sites.Service
	Link        *transport.Link
	Coordinator *operator.Coordinator // for the time of the store
}

// callAsUser runs a use case for the user in the context, and translates its error.
func callAsUser[R any](ctx context.Context, use func(access.Person) (*R, error)) (*R, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	answer, err := use(p)
	if errors.Is(err, domaincache.ErrWaits) {
		return nil, siteWaitsStatus(err)
	}
	if err != nil {
		return nil, rpc.ToStatus(err)
	}
	return answer, nil
}

// siteWaitsStatus tells the caller that a retry will soon be decided.
func siteWaitsStatus(cause error) error {
	st, err := status.New(codes.Unavailable, cause.Error()).WithDetails(&pb.Answer{Code: string(lease.Rejected), Reason: string(lease.SiteWaits)})
	if err != nil {
		return rpc.ToStatus(cause)
	}
	return st.Err()
}

// ListSites implements the service.
func (s *SiteService) ListSites(ctx context.Context, _ *pb.ListSitesRequest) (*pb.ListSitesResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.ListSitesResponse, error) {
		all, err := s.Service.Overview(ctx, p)
		out := &pb.ListSitesResponse{Name: all.Site, Code: all.Code, Waits: all.Waits, Now: wire.ToTime(all.Now)}
		for _, site := range all.Sites {
			out.Sites = append(out.Sites, &pb.Site{
				Name: site.Name, Address: site.Address, Code: site.Code, HeardAt: wire.ToTime(site.HeardAt),
				Silent: site.Silent, Partner: site.Partner, Failure: site.Failure,
			})
		}
		return out, err
	})
}

// AddSite implements the service.
func (s *SiteService) AddSite(ctx context.Context, r *pb.MeetSiteRequest) (*pb.MeetSiteResponse, error) {
	return introduceSite(ctx, r, s.Service.AddSite)
}

// JoinSite implements the service.
func (s *SiteService) JoinSite(ctx context.Context, r *pb.MeetSiteRequest) (*pb.MeetSiteResponse, error) {
	return introduceSite(ctx, r, s.Service.JoinSite)
}

func introduceSite(ctx context.Context, r *pb.MeetSiteRequest, use func(context.Context, access.Person, sites.Introduction) (sites.Met, error)) (*pb.MeetSiteResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.MeetSiteResponse, error) {
		m, err := use(ctx, p, sites.Introduction{Name: r.GetName(), Address: r.GetAddress(), Code: r.GetCode()})
		return &pb.MeetSiteResponse{Stored: m.Stored, Code: m.Code, OwnName: m.Own, OwnCode: m.OwnCode, Joined: m.Joined}, err
	})
}

// RemoveSite implements the service.
func (s *SiteService) RemoveSite(ctx context.Context, r *pb.RemoveSiteRequest) (*pb.RemoveSiteResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.RemoveSiteResponse, error) {
		return &pb.RemoveSiteResponse{}, s.Service.RemoveSite(ctx, p, r.GetName())
	})
}

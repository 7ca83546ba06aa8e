package operatorapi

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

// maxHandoverRows limits the leases, and the obstacles, in the response about a handover.
const maxHandoverRows = 100

// maxTakeOverRows limits the closed scopes in the response to a takeover.
const maxTakeOverRows = 20

// ListDomains implements the service.
func (s *SiteService) ListDomains(ctx context.Context, r *pb.ListDomainsRequest) (*pb.ListDomainsResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.ListDomainsResponse, error) {
		all, err := s.Service.Around(ctx, p, r.GetPattern())
		return &pb.ListDomainsResponse{Domains: s.toDomains(all.Domains), Site: all.Site}, err
	})
}

// GetDomain implements the service.
func (s *SiteService) GetDomain(ctx context.Context, r *pb.GetDomainRequest) (*pb.DomainResponse, error) {
	return s.callForDomain(ctx, func(p access.Person) (sites.Domain, error) { return s.Service.Domain(ctx, p, r.GetPattern()) })
}

// ListDomainWarnings implements the service.
func (s *SiteService) ListDomainWarnings(ctx context.Context, _ *pb.ListDomainWarningsRequest) (*pb.ListDomainWarningsResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.ListDomainWarningsResponse, error) {
		all, err := s.Service.Warnings(ctx, p)
		out := &pb.ListDomainWarningsResponse{}
		for _, w := range all {
			out.Warnings = append(out.Warnings, &pb.DomainWarning{Pattern: string(w.Pattern), Text: w.Text})
		}
		return out, err
	})
}

// ListOverlap implements the service.
func (s *SiteService) ListOverlap(ctx context.Context, r *pb.ListOverlapRequest) (*pb.ListOverlapResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.ListOverlapResponse, error) {
		found, err := s.Service.Overlap(ctx, p, r.GetPattern(), wire.FromTime(r.GetSince()))
		out, now := &pb.ListOverlapResponse{Since: wire.ToTime(found.Since), More: found.More}, s.Coordinator.StoreNow()
		for _, l := range found.Leases {
			row := &pb.OverlapLease{Lease: wire.ToLease(l.Lease, now)}
			for _, e := range l.Effects {
				row.Effects = append(row.Effects, wire.ToReported(e))
			}
			out.Leases = append(out.Leases, row)
		}
		return out, err
	})
}

// HandOver implements the service.
func (s *SiteService) HandOver(ctx context.Context, r *pb.HandOverRequest) (*pb.DomainResponse, error) {
	return s.callForDomain(ctx, func(p access.Person) (sites.Domain, error) {
		return s.Service.Handover(ctx, p, sites.HandoverWish{
			Wish:           sites.Wish{Pattern: r.GetPattern(), Site: r.GetSite(), Reason: r.GetReason(), Offline: r.GetOffline()},
			IgnorePolicies: r.GetIgnorePolicies(), DropReservations: r.GetDropReservations(), Timeout: r.GetTimeout().AsDuration(),
		})
	})
}

// CancelHandover implements the service.
func (s *SiteService) CancelHandover(ctx context.Context, r *pb.CancelHandoverRequest) (*pb.DomainResponse, error) {
	return s.callForDomain(ctx, func(p access.Person) (sites.Domain, error) { return s.Service.CancelHandover(ctx, p, r.GetPattern()) })
}

// NameStandby implements the service.
func (s *SiteService) NameStandby(ctx context.Context, r *pb.NameStandbyRequest) (*pb.DomainResponse, error) {
	return s.callForDomain(ctx, func(p access.Person) (sites.Domain, error) {
		return s.Service.NameStandby(ctx, p, sites.Wish{Pattern: r.GetPattern(), Site: r.GetSite(), Reason: r.GetReason(), Offline: r.GetOffline()})
	})
}

// DismissStandby implements the service.
func (s *SiteService) DismissStandby(ctx context.Context, r *pb.DismissStandbyRequest) (*pb.DomainResponse, error) {
	return s.callForDomain(ctx, func(p access.Person) (sites.Domain, error) {
		return s.Service.DismissStandby(ctx, p, r.GetPattern(), r.GetReason())
	})
}

// TakeOver implements the service.
func (s *SiteService) TakeOver(ctx context.Context, r *pb.TakeOverRequest) (*pb.TakeOverResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.TakeOverResponse, error) {
		taken, err := s.Service.TakeOver(ctx, p, sites.TakeOver{
			Pattern: r.GetPattern(), From: r.GetFrom(), DownSince: wire.FromTime(r.GetDownSince()),
			Destroyed: r.GetDestroyed(), Reason: r.GetReason(), DryRun: r.GetDryRun(),
		})
		out := &pb.TakeOverResponse{
			Domains: s.toDomains(taken.Domains), From: taken.From, Pause: durationpb.New(taken.Pause), ClosedScopeCount: int32(len(taken.Closed)),
		}
		for _, rec := range taken.Closed[:min(len(taken.Closed), maxTakeOverRows)] {
			out.ClosedScopes = append(out.ClosedScopes, wire.ToClosed(rec))
		}
		return out, err
	})
}

// OpenDomains implements the service.
func (s *SiteService) OpenDomains(ctx context.Context, r *pb.OpenDomainsRequest) (*pb.OpenDomainsResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.OpenDomainsResponse, error) {
		opened, err := s.Service.Open(ctx, p, sites.Opening{Pattern: r.GetPattern(), Scopes: true, Keys: r.GetKeys(), Seen: r.GetSeen()})
		return &pb.OpenDomainsResponse{Domains: s.toDomains(opened)}, err
	})
}

// callForDomain is callAsUser for a use case that returns one domain.
func (s *SiteService) callForDomain(ctx context.Context, use func(access.Person) (sites.Domain, error)) (*pb.DomainResponse, error) {
	return callAsUser(ctx, func(p access.Person) (*pb.DomainResponse, error) {
		d, err := use(p)
		return &pb.DomainResponse{Domain: s.toDomain(d)}, err
	})
}

func (s *SiteService) toDomains(all []sites.Domain) []*pb.Domain {
	var out []*pb.Domain
	for _, d := range all {
		out = append(out, s.toDomain(d))
	}
	return out
}

func (s *SiteService) toDomain(d sites.Domain) *pb.Domain {
	out := &pb.Domain{
		Pattern: string(d.Pattern), Site: d.Site, Standby: d.Standby, Generation: uint32(d.Generation),
		Condition: string(d.Condition), State: d.State, Address: d.Address, HandoverTo: d.Handover.To,
		ScopesClosed: d.Unseen != 0, KeysClosed: d.UnseenKeys, CopiedUntil: wire.ToTime(d.CopiedUntil),
	}
	if m := d.Last; m.Action != "" {
		out.LastMove = &pb.DomainMove{Action: string(m.Action), By: m.By, Reason: m.Why, At: wire.ToTime(m.At), DownSince: wire.ToTime(m.DownSince)}
	}
	if d.Left != nil {
		out.Left = toHandoverLeft(*d.Left, s.Coordinator.StoreNow())
	}
	return out
}

func toHandoverLeft(left sites.Left, now time.Time) *pb.HandoverLeft {
	out := &pb.HandoverLeft{LeaseCount: int32(len(left.Leases)), ObstacleCount: int32(len(left.Obstacles))}
	leases := slices.SortedStableFunc(slices.Values(left.Leases), compareLatestEndFirst)
	for _, l := range leases[:min(len(leases), maxHandoverRows)] {
		out.Leases = append(out.Leases, wire.ToLease(l, now))
	}
	for _, o := range left.Obstacles[:min(len(left.Obstacles), maxHandoverRows)] {
		out.Obstacles = append(out.Obstacles, &pb.HandoverObstacle{Kind: string(o.Kind), Name: o.Name, Detail: o.Detail})
	}
	return out
}

// compareLatestEndFirst puts leases without a limit first, and then the one whose limit is latest.
func compareLatestEndFirst(a, b lease.Lease) int {
	if a.MaxUntil.IsZero() || b.MaxUntil.IsZero() {
		return a.MaxUntil.Compare(b.MaxUntil)
	}
	return b.MaxUntil.Compare(a.MaxUntil)
}

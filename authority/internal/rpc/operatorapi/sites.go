package operatorapi

import (
	"context"
	"maps"
	"net/http"
	"slices"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/authority/internal/sites"
	"github.com/forgeyard/concurrency/authority/internal/sites/transport"
	"github.com/forgeyard/concurrency/proto"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/domain"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// SiteService implements pb.SiteServiceServer; the caller is in the context.
type SiteService struct {
	pb.UnsafeSiteServiceServer
	Service     *sites.Service
	Link        *transport.Link
	Coordinator *operator.Coordinator // for the time of the store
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
	all, err := s.Service.Overview(ctx, callerOf(ctx))
	out := &pb.ListSitesResponse{Name: all.Site, Code: all.Code, Waits: all.Waits, Now: wire.ToTime(all.Now)}
	for _, site := range all.Sites {
		out.Sites = append(out.Sites, &pb.Site{
			Name:    site.Name,
			Address: site.Address,
			Code:    site.Code,
			HeardAt: wire.ToTime(site.HeardAt),
			Silent:  site.Silent,
			Partner: site.Partner,
			Failure: site.Failure,
		})
	}
	return out, err
}

// AddSite implements the service.
func (s *SiteService) AddSite(ctx context.Context, r *pb.MeetSiteRequest) (*pb.MeetSiteResponse, error) {
	return introduceSite(ctx, r, s.Service.AddSite)
}

// JoinSite implements the service.
func (s *SiteService) JoinSite(ctx context.Context, r *pb.MeetSiteRequest) (*pb.MeetSiteResponse, error) {
	return introduceSite(ctx, r, s.Service.JoinSite)
}

func introduceSite(ctx context.Context, r *pb.MeetSiteRequest, use func(context.Context, access.Operator, sites.Introduction) (sites.Met, error)) (*pb.MeetSiteResponse, error) {
	m, err := use(ctx, callerOf(ctx), sites.Introduction{Name: r.GetName(), Address: r.GetAddress(), Code: r.GetCode()})
	return &pb.MeetSiteResponse{Stored: m.Stored, Code: m.Code, OwnName: m.Own, OwnCode: m.OwnCode, Joined: m.Joined}, err
}

// RemoveSite implements the service.
func (s *SiteService) RemoveSite(ctx context.Context, r *pb.RemoveSiteRequest) (*pb.RemoveSiteResponse, error) {
	return &pb.RemoveSiteResponse{}, s.Service.RemoveSite(ctx, callerOf(ctx), r.GetName())
}

// maxHandoverRows limits the leases, and the obstacles, in the response about a handover.
const maxHandoverRows = 100

// maxTakeOverRows limits the closed scopes in the response to a takeover.
const maxTakeOverRows = 20

// ListDomains implements the service.
func (s *SiteService) ListDomains(ctx context.Context, r *pb.ListDomainsRequest) (*pb.ListDomainsResponse, error) {
	all, err := s.Service.Around(ctx, callerOf(ctx), r.GetPattern())
	return &pb.ListDomainsResponse{Domains: s.toDomains(all.Domains), Site: all.Site}, err
}

// GetDomain implements the service.
func (s *SiteService) GetDomain(ctx context.Context, r *pb.GetDomainRequest) (*pb.DomainResponse, error) {
	return s.toDomainResponse(s.Service.Domain(ctx, callerOf(ctx), r.GetPattern()))
}

// ListDomainWarnings implements the service.
func (s *SiteService) ListDomainWarnings(ctx context.Context, _ *pb.ListDomainWarningsRequest) (*pb.ListDomainWarningsResponse, error) {
	all, err := s.Service.Warnings(ctx, callerOf(ctx))
	out := &pb.ListDomainWarningsResponse{}
	for _, w := range all {
		out.Warnings = append(out.Warnings, &pb.DomainWarning{Pattern: string(w.Pattern), Text: w.Text})
	}
	return out, err
}

// ListOverlap implements the service.
func (s *SiteService) ListOverlap(ctx context.Context, r *pb.ListOverlapRequest) (*pb.ListOverlapResponse, error) {
	found, err := s.Service.Overlap(ctx, callerOf(ctx), r.GetPattern(), wire.FromTime(r.GetSince()))
	out, now := &pb.ListOverlapResponse{Since: wire.ToTime(found.Since), More: found.More}, s.Coordinator.StoreNow()
	for _, l := range found.Leases {
		row := &pb.OverlapLease{Lease: wire.ToLease(l.Lease, now)}
		for _, e := range l.Effects {
			row.Effects = append(row.Effects, wire.ToReported(e))
		}
		out.Leases = append(out.Leases, row)
	}
	return out, err
}

// HandOver implements the service.
func (s *SiteService) HandOver(ctx context.Context, r *pb.HandOverRequest) (*pb.DomainResponse, error) {
	return s.toDomainResponse(s.Service.Handover(ctx, callerOf(ctx), sites.HandoverRequest{
		Pattern: r.GetPattern(), Site: r.GetSite(), Reason: r.GetReason(), Offline: r.GetOffline(),
		IgnorePolicies:   r.GetIgnorePolicies(),
		DropReservations: r.GetDropReservations(),
		Timeout:          r.GetTimeout().AsDuration(),
	}))
}

// CancelHandover implements the service.
func (s *SiteService) CancelHandover(ctx context.Context, r *pb.CancelHandoverRequest) (*pb.DomainResponse, error) {
	return s.toDomainResponse(s.Service.CancelHandover(ctx, callerOf(ctx), r.GetPattern()))
}

// NameStandby implements the service.
func (s *SiteService) NameStandby(ctx context.Context, r *pb.NameStandbyRequest) (*pb.DomainResponse, error) {
	request := sites.DomainRequest{Pattern: r.GetPattern(), Site: r.GetSite(), Reason: r.GetReason(), Offline: r.GetOffline()}
	return s.toDomainResponse(s.Service.NameStandby(ctx, callerOf(ctx), request))
}

// DismissStandby implements the service.
func (s *SiteService) DismissStandby(ctx context.Context, r *pb.DismissStandbyRequest) (*pb.DomainResponse, error) {
	return s.toDomainResponse(s.Service.DismissStandby(ctx, callerOf(ctx), r.GetPattern(), r.GetReason()))
}

// TakeOver implements the service.
func (s *SiteService) TakeOver(ctx context.Context, r *pb.TakeOverRequest) (*pb.TakeOverResponse, error) {
	taken, err := s.Service.TakeOver(ctx, callerOf(ctx), sites.TakeOver{
		Pattern:   r.GetPattern(),
		From:      r.GetFrom(),
		DownSince: wire.FromTime(r.GetDownSince()),
		Destroyed: r.GetDestroyed(),
		Reason:    r.GetReason(),
		DryRun:    r.GetDryRun(),
	})
	out := &pb.TakeOverResponse{
		Domains:          s.toDomains(taken.Domains),
		From:             taken.From,
		Unchanged:        taken.Unchanged,
		Pause:            durationpb.New(taken.Pause),
		ClosedScopeCount: int32(len(taken.Closed)),
	}
	for _, rec := range taken.Closed[:min(len(taken.Closed), maxTakeOverRows)] {
		out.ClosedScopes = append(out.ClosedScopes, wire.ToClosed(rec))
	}
	return out, err
}

// OpenDomains implements the service.
func (s *SiteService) OpenDomains(ctx context.Context, r *pb.OpenDomainsRequest) (*pb.OpenDomainsResponse, error) {
	opened, err := s.Service.Open(ctx, callerOf(ctx), sites.Opening{Pattern: r.GetPattern(), Scopes: true, Keys: r.GetKeys(), Seen: r.GetSeen()})
	return &pb.OpenDomainsResponse{Domains: s.toDomains(opened.Domains), Unchanged: opened.Unchanged}, err
}

func (s *SiteService) toDomainResponse(d sites.Domain, err error) (*pb.DomainResponse, error) {
	return &pb.DomainResponse{Domain: s.toDomain(d), Unchanged: d.Unchanged}, err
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
		Pattern:      string(d.Pattern),
		Site:         d.Site,
		Standby:      d.Standby,
		Generation:   uint32(d.Generation),
		Condition:    string(d.Condition),
		State:        d.State,
		Address:      d.Address,
		HandoverTo:   d.Handover.To,
		ScopesClosed: d.Unseen != 0,
		KeysClosed:   d.UnseenKeys,
		CopiedUntil:  wire.ToTime(d.CopiedUntil),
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

// maxSiteMessageBody has room for the line breaks of a message, and for the request around it.
const maxSiteMessageBody = wire.MaxSiteMessage + maxBody

// isSiteMessageRequest is true only for a user who may carry messages, so that nobody else gets the
// larger limit.
func isSiteMessageRequest(r *http.Request) bool {
	switch r.URL.Path {
	case pb.SiteService_AnswerQuestion_FullMethodName, pb.SiteService_LearnAnswer_FullMethodName, proto.Prefix + "domains/answer", proto.Prefix + "domains/learn":
		p, err := access.OperatorOf(r.Context())
		return err == nil && checkMayCarryMessages(p) == nil
	}
	return false
}

// checkMayCarryMessages requires all tenants, because a message lists every domain.
func checkMayCarryMessages(p access.Operator) error { return p.MayOn(access.Admin, access.AllTenants) }

// WriteQuestion implements the service.
func (s *SiteService) WriteQuestion(ctx context.Context, r *pb.WriteQuestionRequest) (*pb.SiteLetter, error) {
	if err := checkMayCarryMessages(callerOf(ctx)); err != nil {
		return nil, err
	}
	return s.signMessage(s.Service.Question(ctx, r.GetSite(), true))
}

// AnswerQuestion implements the service.
func (s *SiteService) AnswerQuestion(ctx context.Context, r *pb.ReadLetterRequest) (*pb.SiteLetter, error) {
	question, err := s.verifyMessage(ctx, callerOf(ctx), r)
	if err != nil {
		return nil, err
	}
	return s.signMessage(s.Service.Answer(ctx, question))
}

// LearnAnswer implements the service.
func (s *SiteService) LearnAnswer(ctx context.Context, r *pb.ReadLetterRequest) (*pb.LearnAnswerResponse, error) {
	answer, err := s.verifyMessage(ctx, callerOf(ctx), r)
	if err != nil {
		return nil, err
	}
	got, err := s.Service.Learn(ctx, answer)
	out := &pb.LearnAnswerResponse{
		From:     answer.From,
		Counted:  patternsToStrings(got.Counted),
		Ignored:  patternsToStrings(got.Ignored),
		AskAgain: got.Behind || s.Service.HasRequestFor(answer.From),
	}
	for _, pattern := range slices.Sorted(maps.Keys(got.Waits)) {
		out.Waits = append(out.Waits, &pb.DomainWarning{Pattern: string(pattern), Text: got.Waits[pattern]})
	}
	return out, err
}

func (s *SiteService) verifyMessage(ctx context.Context, p access.Operator, r *pb.ReadLetterRequest) (sites.Message, error) {
	if err := checkMayCarryMessages(p); err != nil {
		return sites.Message{}, err
	}
	return s.Link.Open(ctx, []byte(r.GetLetter()), func(ctx context.Context, from string) (domain.Peer, error) {
		if from == s.Service.Name() {
			return domain.Peer{}, domain.Refuse(domain.UnknownSite, "%s has written this itself; carry it to the other site", from)
		}
		return s.Service.Peer(ctx, from)
	})
}

// signMessage takes the results of a use case that writes a message.
func (s *SiteService) signMessage(message sites.Message, err error) (*pb.SiteLetter, error) {
	if err != nil {
		return nil, err
	}
	text, err := s.Link.Seal(message)
	return &pb.SiteLetter{Letter: string(text), From: message.From, To: message.To}, err
}

func patternsToStrings(all []domain.Pattern) []string {
	var out []string
	for _, p := range all {
		out = append(out, string(p))
	}
	return out
}

package operatorapi

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

type commandRequest interface {
	proto.Message
	GetCommandId() string
}

// runOrReplay serves a call whose command id is optional. With one, a retry gets the first response.
// The method and the encoding of the request are part of the stored digest. The header Idempotency-Key does
// not count: released scripts may send the same one with each revocation, and each must take effect.
func runOrReplay[Q commandRequest, R proto.Message](ctx context.Context, c *operator.Coordinator, method string, r Q, serve func(context.Context, Q) (R, error)) (none R, _ error) {
	if r.GetCommandId() == "" {
		return serve(ctx, r)
	}
	p, id, err := callerAndCommandID(ctx, r)
	if err != nil {
		return none, err
	}
	request, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	if err != nil {
		return none, rpc.ToStatus(err)
	}
	var errServe error // is a status already
	encoded, a, err := c.RunAdminCall(ctx, p, operator.AdminCall{CommandID: id, Method: method, Request: request, Run: func(ctx context.Context) ([]byte, error) {
		var response R
		if response, errServe = serve(ctx, r); errServe != nil {
			return nil, errServe
		}
		return proto.Marshal(response)
	}})
	switch {
	case errServe != nil:
		return none, errServe
	case err != nil:
		return none, rpc.ToStatus(err)
	case a.Code != lease.Done:
		return none, rpc.Refusal("", a, wire.ToAnswer(a, false, c.StoreNow()))
	}
	response := none.ProtoReflect().New().Interface()
	return response.(R), rpc.ToStatus(proto.Unmarshal(encoded, response))
}

// replayingConcurrencyService passes the calls about join tokens and nodes through runOrReplay.
type replayingConcurrencyService struct{ tracedConcurrencyService }

// CreateJoinToken implements the service.
func (s replayingConcurrencyService) CreateJoinToken(ctx context.Context, r *pb.CreateJoinTokenRequest) (*pb.CreateJoinTokenResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "CreateJoinToken", r, s.ConcurrencyService.CreateJoinToken)
}

// RevokeNode implements the service.
func (s replayingConcurrencyService) RevokeNode(ctx context.Context, r *pb.RevokeNodeRequest) (*pb.RevokeNodeResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "RevokeNode", r, s.ConcurrencyService.RevokeNode)
}

// RestoreNode implements the service.
func (s replayingConcurrencyService) RestoreNode(ctx context.Context, r *pb.RestoreNodeRequest) (*pb.RestoreNodeResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "RestoreNode", r, s.ConcurrencyService.RestoreNode)
}

// RemoveNode implements the service.
func (s replayingConcurrencyService) RemoveNode(ctx context.Context, r *pb.RemoveNodeRequest) (*pb.RemoveNodeResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "RemoveNode", r, s.ConcurrencyService.RemoveNode)
}

// replayingSiteService passes the decisions about sites and domains through runOrReplay.
type replayingSiteService struct{ *SiteService }

// AddSite implements the service.
func (s replayingSiteService) AddSite(ctx context.Context, r *pb.MeetSiteRequest) (*pb.MeetSiteResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "AddSite", r, s.SiteService.AddSite)
}

// JoinSite implements the service.
func (s replayingSiteService) JoinSite(ctx context.Context, r *pb.MeetSiteRequest) (*pb.MeetSiteResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "JoinSite", r, s.SiteService.JoinSite)
}

// RemoveSite implements the service.
func (s replayingSiteService) RemoveSite(ctx context.Context, r *pb.RemoveSiteRequest) (*pb.RemoveSiteResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "RemoveSite", r, s.SiteService.RemoveSite)
}

// HandOver implements the service.
func (s replayingSiteService) HandOver(ctx context.Context, r *pb.HandOverRequest) (*pb.DomainResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "HandOver", r, s.SiteService.HandOver)
}

// CancelHandover implements the service.
func (s replayingSiteService) CancelHandover(ctx context.Context, r *pb.CancelHandoverRequest) (*pb.DomainResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "CancelHandover", r, s.SiteService.CancelHandover)
}

// NameStandby implements the service.
func (s replayingSiteService) NameStandby(ctx context.Context, r *pb.NameStandbyRequest) (*pb.DomainResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "NameStandby", r, s.SiteService.NameStandby)
}

// DismissStandby implements the service.
func (s replayingSiteService) DismissStandby(ctx context.Context, r *pb.DismissStandbyRequest) (*pb.DomainResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "DismissStandby", r, s.SiteService.DismissStandby)
}

// TakeOver implements the service.
func (s replayingSiteService) TakeOver(ctx context.Context, r *pb.TakeOverRequest) (*pb.TakeOverResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "TakeOver", r, s.SiteService.TakeOver)
}

// OpenDomains implements the service.
func (s replayingSiteService) OpenDomains(ctx context.Context, r *pb.OpenDomainsRequest) (*pb.OpenDomainsResponse, error) {
	return runOrReplay(ctx, s.Coordinator, "OpenDomains", r, s.SiteService.OpenDomains)
}

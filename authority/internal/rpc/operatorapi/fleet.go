package operatorapi

import (
	"context"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/authority/store"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// ListNodes implements the service.
func (s *ConcurrencyService) ListNodes(ctx context.Context, r *pb.ListNodesRequest) (*pb.ListNodesResponse, error) {
	list, err := s.Coordinator.FleetPage(ctx, callerOf(ctx), operator.NodeQuery{Search: r.GetQ(), Page: toPageRequest(r)})
	if err != nil {
		return nil, err
	}
	out := &pb.ListNodesResponse{NextPageToken: list.Next, Total: int32(list.Total)}
	for _, n := range list.Rows {
		out.Nodes = append(out.Nodes, toNode(n, s.Coordinator.StoreNow()))
	}
	return out, nil
}

func toNode(n operator.NodeRow, now time.Time) *pb.Node {
	out := &pb.Node{
		Name:                 n.Name,
		Tenants:              n.Tenants,
		Session:              n.Session.ID,
		Connected:            n.Connected,
		Via:                  n.Via,
		Alive:                n.Alive,
		ExpiresIn:            durationpb.New(n.ExpiresIn),
		Leases:               int32(n.Leases),
		Version:              wire.ToVersion(n.Version),
		Applied:              wire.ToVersion(n.Session.Applied),
		RegisteredAt:         wire.ToTime(n.Session.Registered),
		Ttl:                  durationpb.New(n.Session.TTL),
		State:                string(n.Stored.State),
		Reason:               n.Stored.Reason,
		ChangedBy:            n.Stored.ChangedBy,
		ChangedAt:            wire.ToTime(n.Stored.ChangedAt),
		CertificateExpiresAt: wire.ToTime(n.Stored.Certificate.ExpiresAt),
		CertificateIssuer:    n.Stored.Certificate.Issuer,
		Software:             n.Stored.Software,
		Health:               wire.ToNodeHealth(n.Health(now)),
	}
	if !n.LeasesEndAt.IsZero() {
		out.LeasesEndIn = durationpb.New(max(n.LeasesEndAt.Sub(now), 0))
	}
	if out.State == "" {
		out.State = string(store.NodeAdmitted)
	}
	return out
}

// RevokeNode implements the service.
func (s *ConcurrencyService) RevokeNode(ctx context.Context, r *pb.RevokeNodeRequest) (*pb.RevokeNodeResponse, error) {
	left, err := s.Coordinator.RevokeNode(ctx, callerOf(ctx), operator.NodeDecision{Node: r.GetNode(), Tenants: r.GetTenants(), Reason: r.GetReason()})
	if err != nil {
		return nil, err
	}
	return &pb.RevokeNodeResponse{Leases: int32(left.Leases), SilentIn: durationpb.New(left.SilentIn), TwoPersonScopes: s.Coordinator.ScopesNeedingApproval(left.Scopes)}, nil
}

// RestoreNode implements the service.
func (s *ConcurrencyService) RestoreNode(ctx context.Context, r *pb.RestoreNodeRequest) (*pb.RestoreNodeResponse, error) {
	decision := operator.NodeDecision{Node: r.GetNode(), Tenants: r.GetTenants(), Reason: r.GetReason()}
	return &pb.RestoreNodeResponse{}, s.Coordinator.RestoreNode(ctx, callerOf(ctx), decision)
}

// RemoveNode implements the service.
func (s *ConcurrencyService) RemoveNode(ctx context.Context, r *pb.RemoveNodeRequest) (*pb.RemoveNodeResponse, error) {
	left, err := s.Coordinator.RemoveNode(ctx, callerOf(ctx), operator.NodeDecision{Node: r.GetNode(), Tenants: r.GetTenants(), Reason: r.GetReason()})
	if err != nil {
		return nil, err
	}
	return &pb.RemoveNodeResponse{Leases: int32(left.Leases), SilentIn: durationpb.New(left.SilentIn)}, nil
}

// JoinEndpoint says how a new node reaches this authority, and how it verifies the server.
type JoinEndpoint struct {
	Hosts                  []string
	NodePort, OperatorPort int
	CAFingerprint          string // empty: the authority does not have the CA of its server certificate
}

func (e JoinEndpoint) toProto() *pb.JoinEndpoint {
	return &pb.JoinEndpoint{Hosts: e.Hosts, NodePort: int32(e.NodePort), OperatorPort: int32(e.OperatorPort), CaFingerprint: e.CAFingerprint}
}

// CreateJoinToken implements the service.
func (s *ConcurrencyService) CreateJoinToken(ctx context.Context, r *pb.CreateJoinTokenRequest) (*pb.CreateJoinTokenResponse, error) {
	token, fingerprint, err := s.Coordinator.CreateJoinTokenForNodes(ctx, callerOf(ctx), r.GetTenants(), r.GetNodes(), int(r.GetUses()), r.GetValidFor().AsDuration())
	if err != nil {
		return nil, err
	}
	return &pb.CreateJoinTokenResponse{Token: token, Fingerprint: fingerprint, Endpoint: s.JoinEndpoint().toProto()}, nil
}

// ListJoinTokens implements the service.
func (s *ConcurrencyService) ListJoinTokens(ctx context.Context, r *pb.ListJoinTokensRequest) (*pb.ListJoinTokensResponse, error) {
	list, err := s.Coordinator.JoinTokenPage(ctx, callerOf(ctx), toPageRequest(r))
	if err != nil {
		return nil, err
	}
	out := &pb.ListJoinTokensResponse{NextPageToken: list.Next, Total: int32(list.Total)}
	for _, t := range list.Rows {
		out.Tokens = append(out.Tokens, &pb.JoinToken{
			Fingerprint: t.Fingerprint(),
			Tenants:     t.Tenants,
			Uses:        int32(t.Uses),
			UsesLeft:    int32(t.UsesLeft),
			ExpiresAt:   wire.ToTime(t.ExpiresAt),
			MadeBy:      t.MadeBy,
			MadeAt:      wire.ToTime(t.MadeAt),
		})
	}
	return out, nil
}

// RevokeJoinToken implements the service.
func (s *ConcurrencyService) RevokeJoinToken(ctx context.Context, r *pb.RevokeJoinTokenRequest) (*pb.RevokeJoinTokenResponse, error) {
	return &pb.RevokeJoinTokenResponse{}, s.Coordinator.RevokeJoinToken(ctx, callerOf(ctx), r.GetFingerprint())
}

// EnrollmentService implements pb.EnrollmentServiceServer; the token in the request is the proof.
type EnrollmentService struct {
	pb.UnsafeEnrollmentServiceServer

	Coordinator *nodes.Coordinator
	Site        string // empty: the authority has no name
}

var _ pb.EnrollmentServiceServer = (*EnrollmentService)(nil)

// Enroll implements the service.
func (s *EnrollmentService) Enroll(ctx context.Context, r *pb.EnrollRequest) (*pb.EnrollResponse, error) {
	if why := rpc.SiteMismatch(r.GetSite(), s.Site); why != "" {
		return nil, status.Error(codes.FailedPrecondition, why)
	}
	got, err := s.Coordinator.Enroll(ctx, r.GetToken(), r.GetNode(), r.GetCsrDer(), r.GetOneJob())
	if err != nil {
		return nil, err
	}
	return &pb.EnrollResponse{CertificateChainDer: got.Chain, CaDer: got.Roots, Site: s.Site}, nil
}

// DeviceService implements pb.DeviceServiceServer; the caller is in the context.
type DeviceService struct {
	pb.UnsafeDeviceServiceServer
	Coordinator *operator.Coordinator
}

// ListDevices implements the service.
func (s *DeviceService) ListDevices(ctx context.Context, r *pb.ListDevicesRequest) (*pb.ListDevicesResponse, error) {
	found, err := s.Coordinator.Devices(ctx, callerOf(ctx), rpc.FromListDevicesRequest(r))
	if err != nil {
		return nil, err
	}
	return rpc.ToListDevicesResponse(found, s.Coordinator.StoreNow()), nil
}

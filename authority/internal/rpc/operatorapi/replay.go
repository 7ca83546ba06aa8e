package operatorapi

import (
	"context"
	"net/http"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/authority/internal/rpc/rest"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// idempotencyKeyHandler lets JSON callers identify a request by the header Idempotency-Key instead
// of a command_id. A retry gets the first response.
type idempotencyKeyHandler struct {
	next http.Handler

	mu      sync.Mutex
	running map[string]bool // by user and key
}

func newIdempotencyKeyHandler(next http.Handler) *idempotencyKeyHandler {
	return &idempotencyKeyHandler{next: next, running: map[string]bool{}}
}

type keyInContext struct{}

// ServeHTTP implements http.Handler.
func (k *idempotencyKeyHandler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, err := idempotency.KeyOf(r.Header.Values(idempotency.Header))
	if err != nil {
		rest.KeyProblem(http.StatusBadRequest, "bad-request", err.Error()).Write(w)
		return
	}
	user, err := access.OperatorOf(r.Context())
	if err != nil || key == "" || r.Method != http.MethodPost {
		k.next.ServeHTTP(w, r)
		return
	}
	id := user.Principal() + "\x00" + key
	if !k.tryMarkRunning(id) {
		rest.KeyProblem(http.StatusConflict, "running", "the first request with this idempotency key is still running").Write(w)
		return
	}
	defer k.clearRunning(id)
	k.next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), keyInContext{}, key)))
}

func (k *idempotencyKeyHandler) tryMarkRunning(id string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.running[id] {
		return false
	}
	k.running[id] = true
	return true
}

func (k *idempotencyKeyHandler) clearRunning(id string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.running, id)
}

// reasonKeyMissing rejects a request with neither a command_id nor an idempotency key.
const reasonKeyMissing lease.Reason = "key-missing"

func callerAndCommandID(ctx context.Context, r interface{ GetCommandId() string }) (access.Operator, string, error) {
	p, err := access.OperatorOf(ctx)
	if err != nil {
		return p, "", rpc.ToStatus(err)
	}
	id, err := resolveCommandID(ctx, r.GetCommandId())
	return p, id, err
}

// resolveCommandID requires exactly one of command_id and the idempotency key.
func resolveCommandID(ctx context.Context, given string) (string, error) {
	key, _ := ctx.Value(keyInContext{}).(string)
	switch {
	case key != "" && given != "":
		return "", rpc.ToStatus(&input.Error{Field: "command_id", Value: given, Problem: "must be absent when the header " + idempotency.Header + " is given"})
	case key != "":
		return coordinator.KeyCommandID(key), nil
	case given != "":
		return given, nil
	}
	text := "command_id is missing: give a ULID, or with JSON the header " + idempotency.Header
	st, err := status.New(codes.InvalidArgument, text).WithDetails(&pb.Answer{Code: string(lease.Rejected), Reason: string(reasonKeyMissing)})
	if err != nil {
		return "", status.Error(codes.InvalidArgument, text)
	}
	return "", st.Err()
}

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
	encoded, a, err := c.RunAdminCall(ctx, p, operator.AdminCall{
		CommandID: id,
		Method:    method,
		Request:   request,
		Run: func(ctx context.Context) ([]byte, error) {
			var response R
			response, errServe = serve(ctx, r)
			if errServe != nil {
				return nil, errServe
			}
			return proto.Marshal(response)
		},
	})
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

package operatorapi

import (
	"context"
	"net/http"
	"path"
	"sync"

	"google.golang.org/grpc"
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
	id, err := resolveCommandID(ctx, r.GetCommandId())
	return callerOf(ctx), id, err
}

// resolveCommandID requires exactly one of command_id and the idempotency key.
func resolveCommandID(ctx context.Context, given string) (string, error) {
	key, _ := ctx.Value(keyInContext{}).(string)
	switch {
	case key != "" && given != "":
		return "", &input.Error{Field: "command_id", Value: given, Problem: "must be absent when the header " + idempotency.Header + " is given"}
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

// newStoredResponse returns an empty response for a call that changes something without a transaction of the
// engine, and so has to store its response itself. It returns nil for every other call.
func newStoredResponse(method string) proto.Message {
	switch method {
	case pb.ConcurrencyService_CreateJoinToken_FullMethodName:
		return &pb.CreateJoinTokenResponse{}
	case pb.ConcurrencyService_RevokeNode_FullMethodName:
		return &pb.RevokeNodeResponse{}
	case pb.ConcurrencyService_RestoreNode_FullMethodName:
		return &pb.RestoreNodeResponse{}
	case pb.ConcurrencyService_RemoveNode_FullMethodName:
		return &pb.RemoveNodeResponse{}
	case pb.SiteService_AddSite_FullMethodName, pb.SiteService_JoinSite_FullMethodName:
		return &pb.MeetSiteResponse{}
	case pb.SiteService_RemoveSite_FullMethodName:
		return &pb.RemoveSiteResponse{}
	case pb.SiteService_HandOver_FullMethodName, pb.SiteService_CancelHandover_FullMethodName,
		pb.SiteService_NameStandby_FullMethodName, pb.SiteService_DismissStandby_FullMethodName:
		return &pb.DomainResponse{}
	case pb.SiteService_TakeOver_FullMethodName:
		return &pb.TakeOverResponse{}
	case pb.SiteService_OpenDomains_FullMethodName:
		return &pb.OpenDomainsResponse{}
	}
	return nil
}

// runOrReplay serves a call whose command id is optional. With one, a retry gets the first response.
// The method and the encoding of the request are part of the stored digest. The header Idempotency-Key does
// not count: released scripts may send the same one with each revocation, and each must take effect.
func runOrReplay(ctx context.Context, c *operator.Coordinator, fullMethod string, req any, serve grpc.UnaryHandler) (any, error) {
	r, hasID := req.(commandRequest)
	stored := newStoredResponse(fullMethod)
	if stored == nil || !hasID || r.GetCommandId() == "" {
		return serve(ctx, req)
	}
	p, id, err := callerAndCommandID(ctx, r)
	if err != nil {
		return nil, err
	}
	request, err := proto.MarshalOptions{Deterministic: true}.Marshal(r)
	if err != nil {
		return nil, err
	}
	encoded, a, err := c.RunAdminCall(ctx, p, operator.AdminCall{
		CommandID: id,
		Method:    path.Base(fullMethod),
		Request:   request,
		Run: func(ctx context.Context) ([]byte, error) {
			response, err := serve(ctx, req)
			if err != nil {
				return nil, err
			}
			return proto.Marshal(response.(proto.Message))
		},
	})
	if err != nil {
		return nil, err
	}
	if a.Code != lease.Done {
		return nil, rpc.Refusal("", a, wire.ToAnswer(a, false, c.StoreNow()))
	}
	return stored, proto.Unmarshal(encoded, stored)
}

package operatorapi

import (
	"context"
	"net/http"
	"sync"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	"github.com/forgeyard/concurrency/authority/internal/rpc/rest"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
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
	user, err := access.PersonOf(r.Context())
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

func callerAndCommandID(ctx context.Context, r interface{ GetCommandId() string }) (access.Person, string, error) {
	p, err := access.PersonOf(ctx)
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

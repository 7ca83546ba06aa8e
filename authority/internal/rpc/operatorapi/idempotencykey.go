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

// keyed lets callers of the JSON form name a request by the header Idempotency-Key
// where others send a command_id. A repeat gets the first answer.
type keyed struct {
	next http.Handler

	mu      sync.Mutex
	running map[string]bool // by person and key
}

func newKeyed(next http.Handler) *keyed { return &keyed{next: next, running: map[string]bool{}} }

type keyInContext struct{}

// ServeHTTP implements http.Handler.
func (k *keyed) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	key, err := idempotency.KeyOf(r.Header.Values(idempotency.Header))
	if err != nil {
		rest.KeyProblem(http.StatusBadRequest, "bad-request", err.Error()).Write(w)
		return
	}
	person, err := access.PersonOf(r.Context())
	if err != nil || key == "" || r.Method != http.MethodPost {
		k.next.ServeHTTP(w, r)
		return
	}
	id := person.Principal() + "\x00" + key
	if !k.begin(id) {
		rest.KeyProblem(http.StatusConflict, "running", "the first request with this idempotency key is still running").Write(w)
		return
	}
	defer k.end(id)
	k.next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), keyInContext{}, key)))
}

func (k *keyed) begin(id string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.running[id] {
		return false
	}
	k.running[id] = true
	return true
}

func (k *keyed) end(id string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.running, id)
}

// keyMissing is the reason of a request that nothing names.
const keyMissing lease.Reason = "key-missing"

// command is who gives a command, and under which id.
func command(ctx context.Context, r interface{ GetCommandId() string }) (access.Person, string, error) {
	p, err := access.PersonOf(ctx)
	if err != nil {
		return p, "", rpc.ToStatus(err)
	}
	id, err := commandID(ctx, r.GetCommandId())
	return p, id, err
}

// commandID is what names a person's command: its command_id, or the caller's
// idempotency key.
func commandID(ctx context.Context, given string) (string, error) {
	key, _ := ctx.Value(keyInContext{}).(string)
	switch {
	case key != "" && given != "":
		return "", rpc.ToStatus(&input.Error{Field: "command_id", Value: given, Problem: "must be absent when the header " + idempotency.Header + " is given"})
	case key != "":
		return coordinator.KeyCommand(key), nil
	case given != "":
		return given, nil
	}
	text := "command_id is missing: give a ULID, or with JSON the header " + idempotency.Header
	st, err := status.New(codes.InvalidArgument, text).WithDetails(&pb.Answer{Code: string(lease.Rejected), Reason: string(keyMissing)})
	if err != nil {
		return "", status.Error(codes.InvalidArgument, text)
	}
	return "", st.Err()
}

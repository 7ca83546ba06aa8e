package localapi

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/grpc-ecosystem/grpc-gateway/v2/runtime"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	apidocs "github.com/forgeyard/concurrency/proto"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/shared/transport/apiserver"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// jsonService is LocalService over HTTP.
type jsonService struct{ *service }

// Release fails for a hold that had ended before, because many callers read only the status. That is 404, as for
// a hold that the sidecar has forgotten. The detail is the event that gRPC returns.
func (v jsonService) Release(ctx context.Context, r *pb.LocalReleaseRequest) (*pb.HoldEvent, error) {
	last, err := v.service.Release(ctx, r)
	if err != nil {
		return nil, err
	}
	for _, part := range append([]*pb.HoldEvent{last}, last.GetMore()...) {
		wasReleased := ownership.Reason(part.GetReason()).IsResultOfRelease()
		if part.GetState() == string(ownership.Lost) || !wasReleased {
			return nil, statusWithEvent(codes.NotFound, describeLoss(part), last)
		}
	}
	return last, nil
}

func describeLoss(e *pb.HoldEvent) string {
	cause := e.GetReason()
	if e.GetDetail() != "" {
		cause += " (" + e.GetDetail() + ")"
	}
	return fmt.Sprintf("%s was lost before its release: %s. Another job may have had the scope meanwhile, so check the result of your work", e.GetScope(), cause)
}

// newNDJSONWriter writes events as newline-delimited JSON, each at once.
func newNDJSONWriter[M proto.Message](w http.ResponseWriter) func(M) error {
	started := false
	return func(e M) error {
		if !started {
			started = true
			w.Header().Set("Content-Type", "application/x-ndjson")
		}
		text, err := protojson.MarshalOptions{UseProtoNames: true}.Marshal(e)
		if err != nil {
			return err
		}
		if _, err := w.Write(append(safetext.JSON(text), '\n')); err != nil {
			return err
		}
		return http.NewResponseController(w).Flush()
	}
}

// handleWatchJSON is Watch for curl.
func (v *service) handleWatchJSON(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	watch := &pb.WatchRequest{HoldKey: query.Get("hold_key"), Grace: query.Get("grace") == "true", Renews: query.Get("renews") == "true"}
	writeErrorIfUnstarted(w, v.streamHoldEvents(r.Context(), watch, newNDJSONWriter[*pb.HoldEvent](w)))
}

// handleHoldJSON is Hold for curl: the hold lives as long as the request.
func (v *service) handleHoldJSON(w http.ResponseWriter, r *http.Request) {
	text, err := io.ReadAll(r.Body)
	if err != nil {
		writeErrorIfUnstarted(w, &inputError{"body", "", err.Error()})
		return
	}
	var req pb.HoldRequest
	if err := apiserver.Unmarshal(text, &req); err != nil {
		writeErrorIfUnstarted(w, &inputError{"body", "", err.Error()})
		return
	}
	writeErrorIfUnstarted(w, v.serveHoldStream(r.Context(), &req, newNDJSONWriter[*pb.HoldEvent](w)))
}

// handleBlockedJSON is WatchBlocked for curl.
func (v *service) handleBlockedJSON(w http.ResponseWriter, r *http.Request) {
	writeErrorIfUnstarted(w, v.watchBlocked(r.Context(), r.URL.Query()["kinds"], newNDJSONWriter[*pb.WatchBlockedResponse](w)))
}

// writeErrorIfUnstarted writes an error that came before the first event.
func writeErrorIfUnstarted(w http.ResponseWriter, err error) {
	if err == nil || w.Header().Get("Content-Type") != "" {
		return
	}
	st := status.Convert(toStatus(err))
	writeStatus(w, runtime.HTTPStatusFromCode(st.Code()), st)
}

// withBodyLimit refuses a body that is too large, with the limit.
// withQueryCheck rejects unknown query parameters. It leaves unknown paths to next.
func withQueryCheck(next http.Handler) (http.Handler, error) {
	routes, err := apidocs.LocalRoutes()
	if err != nil {
		return nil, err
	}
	byPath := map[string]apiserver.Parameters{"/openapi.json": nil}
	for _, route := range routes {
		byPath[route.Path] = apiserver.ListParameters(route.Method, route.Call.Input(), nil)
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		allowed, isKnown := byPath[r.URL.Path]
		if err := allowed.CheckQuery(r); err != nil && isKnown {
			writeStatus(w, http.StatusBadRequest, status.New(codes.InvalidArgument, err.Error()))
			return
		}
		next.ServeHTTP(w, r)
	}), nil
}

func withBodyLimit(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if apiserver.TooLarge(r) {
			writeStatus(w, http.StatusRequestEntityTooLarge, status.New(codes.InvalidArgument, apiserver.TooLargeText(maxBody)))
			return
		}
		next.ServeHTTP(w, r)
	})
}

func writeStatus(w http.ResponseWriter, code int, st *status.Status) {
	text, marshalErr := protojson.Marshal(st.Proto())
	if marshalErr != nil {
		text = []byte("{}")
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(code)
	_, _ = w.Write(append(safetext.JSON(text), '\n')) // a caller that is gone reads nothing
}

func handleOpenAPI(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	_, _ = io.WriteString(w, apidocs.LocalOpenAPI) // a caller that is gone reads nothing
}

// documentedPaths has the operations of each path by their methods, in lower case.
var documentedPaths = sync.OnceValue(func() map[string]map[string]json.RawMessage {
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	_ = json.Unmarshal([]byte(apidocs.LocalOpenAPI), &document) // it is generated, and tests read it
	return document.Paths
})

// handleRoutingError responds with 405 or 404. The gateway would respond to a wrong method with 501.
func handleRoutingError(_ context.Context, _ *runtime.ServeMux, _ runtime.Marshaler, w http.ResponseWriter, r *http.Request, _ int) {
	allowed := strings.ToUpper(strings.Join(slices.Sorted(maps.Keys(documentedPaths()[r.URL.Path])), ", "))
	if allowed == "" {
		writeStatus(w, http.StatusNotFound, status.New(codes.NotFound, "there is no such path: /openapi.json lists them"))
		return
	}
	w.Header().Set("Allow", allowed)
	writeStatus(w, http.StatusMethodNotAllowed, status.Newf(codes.Unimplemented, "method %.20q: must be %s for %s", r.Method, allowed, r.URL.Path))
}

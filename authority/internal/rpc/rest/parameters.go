package rest

import (
	"encoding/json"
	"net/http"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/transport/apiserver"
)

// checkQuery reports whether the request may proceed. If not, it has written the response.
func checkQuery(w http.ResponseWriter, r *http.Request, allowed apiserver.Parameters) bool {
	err := allowed.CheckQuery(r)
	if err != nil {
		ProblemOf(status.New(codes.InvalidArgument, err.Error())).WithReason("unknown-parameter").Write(w)
	}
	return err == nil
}

// checkBodyMatchesPath reports whether the request may proceed. The gateway would silently prefer
// the path to a body that contradicts it.
func checkBodyMatchesPath(w http.ResponseWriter, r *http.Request, variables map[string]string) bool {
	if len(variables) == 0 || r.Method != http.MethodPost {
		return true
	}
	var members map[string]any
	_ = json.Unmarshal(apiserver.Body(r), &members) // the gateway reports a malformed body
	for name, inPath := range variables {
		if inBody, _ := members[name].(string); inBody != "" && inBody != inPath {
			ProblemOf(status.Newf(codes.InvalidArgument, "%s %q: must be absent from the body, because the path names %q",
				name, input.Clip(inBody), input.Clip(inPath))).Write(w)
			return false
		}
	}
	return true
}

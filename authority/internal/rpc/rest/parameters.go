package rest

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"go.uber.org/zap"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/proto"
	"github.com/forgeyard/concurrency/shared/door"
	"github.com/forgeyard/concurrency/shared/plaintext"
)

// WarningHeader tells the caller that a part of its request was ignored.
const WarningHeader = "Forgeyard-Warning"

// maxNamedParameters is how many unknown parameters a message names.
const maxNamedParameters = 5

// ignoresUnknownParameters reports whether a path is one of the first release, which ignored
// unknown parameters. The list never grows.
func ignoresUnknownParameters(path string) bool {
	switch strings.TrimPrefix(path, proto.Prefix) {
	case "audit", "blocked", "effects", "evidence", "explain", "force-release", "idempotency", "idempotency/resolve",
		"join-tokens", "join-tokens/revoke", "leases", "lower-ordinal", "nodes", "nodes/remove", "nodes/restore", "nodes/revoke",
		"preview", "reconcile", "reservations", "reservations/release", "reservations/renew", "resolve", "status", "waiters",
		"/v1/fencing-keys":
		return true
	}
	return false
}

// parameters are the fields that a route reads from the query.
type parameters []protoreflect.FieldDescriptor

func queryParametersOf(route proto.Route, variables map[string]string) parameters {
	if route.Method != http.MethodGet {
		return nil
	}
	var out parameters
	fields := route.Call.Input().Fields()
	for i := range fields.Len() {
		if _, inPath := variables[fields.Get(i).TextName()]; !inPath {
			out = append(out, fields.Get(i))
		}
	}
	return out
}

// findField returns the field of a parameter, or nil. The gateway takes page_token and pageToken alike.
func (p parameters) findField(name string) protoreflect.FieldDescriptor {
	for _, f := range p {
		if name == f.TextName() || name == f.JSONName() {
			return f
		}
	}
	return nil
}

// describeUnknown names the parameters that p does not have, and those that it has. It is ASCII, so that
// a header can carry it. Without unknown parameters it is empty.
func (p parameters) describeUnknown(query url.Values) string {
	var unknown, allowed []string
	for _, name := range slices.Sorted(maps.Keys(query)) {
		if p.findField(name) == nil {
			unknown = append(unknown, fmt.Sprintf("%+q", input.Clip(name)))
		}
	}
	if len(unknown) == 0 {
		return ""
	}
	if len(unknown) > maxNamedParameters {
		unknown = append(unknown[:maxNamedParameters], "...")
	}
	for _, f := range p {
		allowed = append(allowed, f.TextName())
	}
	rule := "none is allowed here"
	if len(allowed) > 0 {
		rule = "must be one of " + strings.Join(allowed, ", ")
	}
	return plaintext.Visible("unknown query parameter " + strings.Join(unknown, ", ") + ": " + rule)
}

// checkQuery reports whether the request may proceed. If not, it has written the response.
func (a *API) checkQuery(w http.ResponseWriter, r *http.Request, path string, allowed parameters) bool {
	query, err := url.ParseQuery(r.URL.RawQuery)
	maps.Copy(query, r.PostForm) // of a posted form that stands for a GET request
	warning := allowed.describeUnknown(query)
	if warning == "" && err != nil {
		warning = fmt.Sprintf("malformed query: %+q", err.Error())
	}
	switch {
	case warning == "":
	case ignoresUnknownParameters(path):
		w.Header().Set(WarningHeader, warning)
		a.logWarningOnce(r, path, warning)
	default:
		ProblemOf(status.New(codes.InvalidArgument, warning)).WithReason("unknown-parameter").Write(w)
		return false
	}
	return true
}

// warningKey is a user who has sent an unknown parameter to a path.
type warningKey struct{ user, path string }

// logWarningOnce logs once for each user and path, so that a script that polls does not fill the
// log.
func (a *API) logWarningOnce(r *http.Request, path, warning string) {
	p, err := access.PersonOf(r.Context())
	if err != nil {
		return
	}
	if _, seen := a.warned.LoadOrStore(warningKey{p.Principal(), path}, true); !seen {
		a.log.Warn("a query parameter was ignored", zap.String("actor", p.Principal()), zap.String("path", path), zap.String("warning", warning))
	}
}

// checkBodyMatchesPath reports whether the request may proceed. The gateway would silently prefer
// the path to a body that contradicts it.
func checkBodyMatchesPath(w http.ResponseWriter, r *http.Request, variables map[string]string) bool {
	if len(variables) == 0 || r.Method != http.MethodPost {
		return true
	}
	var members map[string]any
	_ = json.Unmarshal(door.Body(r), &members) // the gateway reports a malformed body
	for name, inPath := range variables {
		if inBody, _ := members[name].(string); inBody != "" && inBody != inPath {
			ProblemOf(status.Newf(codes.InvalidArgument, "%s %q: must be absent from the body, because the path names %q",
				name, input.Clip(inBody), input.Clip(inPath))).Write(w)
			return false
		}
	}
	return true
}

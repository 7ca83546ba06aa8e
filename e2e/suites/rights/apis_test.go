package rights_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/forgeyard/concurrency/proto"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// api is one way to the authority.
type api struct {
	name string
	open func(*stack) performFunc
	// costly APIs try one cell for each first role and verdict of a row, and all with LONG=1.
	costly bool
	// expected gives the verdicts of the table.
	expected func(caller, action, target) verdict
}

// performFunc performs an action whose values are filled in, with the token s.secret(user). It returns
// errNoWay if the API does not offer the action. It must be safe for concurrent use.
type performFunc func(user string, a action) (reply, error)

var errNoWay = errors.New("the door does not offer the action")

// reply is an answer in terms that all APIs have.
type reply struct {
	verdict verdict // allowed stands for success; empty: another error
	text    string
}

func allAPIs() []api {
	return []api{
		{name: "gRPC", open: overGRPC, expected: caller.expectedVerdict},
		{name: "REST", open: func(s *stack) performFunc { return overREST(s, 0) }, expected: caller.expectedVerdict},
		{name: "REST by the second route", open: func(s *stack) performFunc { return overREST(s, 1) }, expected: caller.expectedVerdict},
		{name: "command line", open: overCommandLine, costly: true, expected: caller.expectedVerdict},
		{name: "dashboard", open: overDashboard, expected: expectedOnPages},
	}
}

const wire = "forgeyard.concurrency.v1"

func overGRPC(s *stack) performFunc {
	pool, err := identity.LoadPool(s.CA)
	require.NoError(s.t, err)
	cc, err := grpc.NewClient(s.OperatorAPI, grpc.WithTransportCredentials(credentials.NewTLS(identity.ClientTLS(nil, pool, "localhost"))))
	require.NoError(s.t, err)
	s.t.Cleanup(func() { cc.Close() })
	verdicts := map[codes.Code]verdict{codes.OK: allowed, codes.PermissionDenied: denied, codes.NotFound: hidden, codes.Unauthenticated: anonymous}
	return func(user string, a action) (reply, error) {
		found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(wire + "." + a.call))
		if err != nil {
			return reply{}, err
		}
		call := found.(protoreflect.MethodDescriptor)
		in, out := dynamicpb.NewMessage(call.Input()), dynamicpb.NewMessage(call.Output())
		if err := protojson.Unmarshal([]byte(cmp.Or(a.request, "{}")), in); err != nil {
			return reply{}, err
		}
		ctx := metadata.AppendToOutgoingContext(s.t.Context(), "authorization", "Bearer "+s.tokenOf(user))
		st := status.Convert(cc.Invoke(ctx, fmt.Sprintf("/%s/%s", call.Parent().FullName(), call.Name()), in, out))
		return reply{verdicts[st.Code()], st.Message() + protojson.Format(out)}, nil
	}
}

// overREST uses the nth route of each call.
func overREST(s *stack, nth int) performFunc {
	pool, err := identity.LoadPool(s.CA)
	require.NoError(s.t, err)
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: identity.ClientTLS(nil, pool, "localhost"), ForceAttemptHTTP2: true}}
	s.t.Cleanup(client.CloseIdleConnections)
	all, err := proto.Routes()
	require.NoError(s.t, err)
	routes := map[string][]proto.Route{}
	for _, r := range all {
		call := strings.TrimPrefix(string(r.Call.FullName()), wire+".")
		routes[call] = append(routes[call], r)
	}
	verdicts := map[int]verdict{200: allowed, 403: denied, 404: hidden, 401: anonymous}
	return func(user string, a action) (reply, error) {
		if nth >= len(routes[a.call]) {
			return reply{}, errNoWay
		}
		req, err := restRequest("https://"+s.OperatorAPI, routes[a.call][nth], a)
		if err != nil {
			return reply{}, err
		}
		req.Header.Set("Authorization", "Bearer "+s.tokenOf(user))
		resp, err := client.Do(req)
		if err != nil {
			return reply{}, err
		}
		defer resp.Body.Close()
		text, err := io.ReadAll(resp.Body)
		return reply{verdicts[resp.StatusCode], string(text)}, err
	}
}

func restRequest(base string, route proto.Route, a action) (*http.Request, error) {
	var fields map[string]any
	if err := json.Unmarshal([]byte(cmp.Or(a.request, "{}")), &fields); err != nil {
		return nil, err
	}
	path := route.Path
	for name, value := range fields {
		if variable := "{" + name + "}"; strings.Contains(path, variable) {
			path = strings.Replace(path, variable, url.PathEscape(fmt.Sprint(value)), 1)
			delete(fields, name)
		}
	}
	if route.Method == http.MethodPost {
		body, _ := json.Marshal(fields) // it was JSON before
		return http.NewRequest(route.Method, base+path, strings.NewReader(string(body)))
	}
	query := url.Values{}
	for name, value := range fields {
		query.Set(name, strings.Trim(fmt.Sprint(value), "[]")) // no list has two values
	}
	return http.NewRequest(route.Method, base+path+"?"+query.Encode(), nil)
}

func overCommandLine(s *stack) performFunc {
	const refused = 117
	return func(user string, a action) (reply, error) {
		if a.command == "" {
			return reply{}, errNoWay
		}
		code, text := s.runAs(user, a.command)
		switch {
		case code == 0:
			return reply{allowed, text}, nil
		case code == refused && strings.Contains(text, "token missing or unknown"):
			return reply{anonymous, text}, nil
		case code == refused && strings.Contains(text, "denied"):
			return reply{denied, text}, nil
		case strings.Contains(text, "not found"):
			return reply{hidden, text}, nil
		}
		return reply{text: text}, nil
	}
}

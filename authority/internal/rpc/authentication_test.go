package rpc_test

import (
	"net/http"
	"regexp"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/forgeyard/concurrency/proto"
)

func TestOperatorAPI_RefusesEveryCallWithoutAToken(t *testing.T) {
	t.Parallel()
	b := setup(t)
	routes, err := proto.Routes()
	require.NoError(t, err)
	require.NotEmpty(t, routes)

	services := map[protoreflect.FullName]protoreflect.MethodDescriptors{}
	variable := regexp.MustCompile(`\{.*?\}`)
	for _, route := range routes {
		service := route.Call.Parent().(protoreflect.ServiceDescriptor)
		services[service.FullName()] = service.Methods()
		t.Run(route.Method+" "+route.Path, func(t *testing.T) {
			response := b.sendRaw("", route.Method, variable.ReplaceAllString(route.Path, "x"), "")
			require.Equal(t, http.StatusUnauthorized, response.status)
		})
	}

	conn := b.dialOperatorAPI("")
	for service, methods := range services { // a method without a route counts too
		for i := range methods.Len() {
			method := "/" + string(service) + "/" + string(methods.Get(i).Name())
			t.Run("gRPC "+method, func(t *testing.T) {
				err := conn.Invoke(t.Context(), method, &emptypb.Empty{}, &emptypb.Empty{})
				require.Equal(t, codes.Unauthenticated, status.Code(err), "%v", err)
			})
		}
	}
}

package grpcdial_test

import (
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpproxy"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/shared/transport/lookup/lookuptest"
	"github.com/forgeyard/concurrency/sidecar/internal/grpcdial"
)

// callWithin calls a method that no server has.
func callWithin(t *testing.T, timeout time.Duration, cfg grpcdial.Config) error {
	cc, err := grpcdial.NewClient(cfg, grpc.WithTransportCredentials(insecure.NewCredentials()))
	require.NoError(t, err)
	defer cc.Close()
	ctx, cancel := lookup.WithTimeout(t.Context(), timeout)
	defer cancel()
	return cc.Invoke(ctx, "/test.Service/Method", &emptypb.Empty{}, &emptypb.Empty{})
}

func TestNewClient_WaitsForASlowLookup(t *testing.T) {
	exectest.SkipIfShort(t)
	const timeout = 7 * time.Second
	lookuptest.Start(t).SetDelay(timeout + time.Second)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	server := grpc.NewServer()
	go server.Serve(l)
	defer server.Stop()

	address := strings.Replace(l.Addr().String(), "127.0.0.1", "authority.example", 1)
	err = callWithin(t, timeout, grpcdial.Config{Address: address})
	require.Equal(t, codes.Unimplemented, status.Code(err), err)
}

func TestNewClient_UsesTheProxy(t *testing.T) {
	lookuptest.Start(t).Silence()
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusForbidden) }))
	defer proxy.Close()

	err := callWithin(t, time.Minute, grpcdial.Config{Address: "authority.example", Proxies: &httpproxy.Config{HTTPSProxy: proxy.URL}})
	require.Equal(t, codes.Unavailable, status.Code(err))
	require.ErrorContains(t, err, "responded 403 Forbidden to CONNECT authority.example:443")
}

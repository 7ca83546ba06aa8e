package grpcdial

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/url"

	"golang.org/x/net/http/httpproxy"
	"google.golang.org/grpc"
	"google.golang.org/grpc/connectivity"

	"github.com/forgeyard/concurrency/shared/transport/lookup"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

// Config says how to reach a server.
type Config struct {
	Address string            // host:port
	Proxies *httpproxy.Config // nil: none
	// Order lets a client begin at another address of the name than the client before it. It may be nil.
	Order *lookup.Order
}

// NewClient is like grpc.NewClient. It connects with the first call.
func NewClient(cfg Config, options ...grpc.DialOption) (*grpc.ClientConn, error) {
	server := &url.URL{Scheme: "https", Host: cfg.Address}
	addDefaultPort(server)
	host := server.Hostname()
	proxy, err := findProxy(cfg.Proxies, server)
	if err != nil {
		return nil, err
	}
	if proxy != nil {
		host = proxy.Hostname()
	}
	names := new(lookup.Cache)
	dialer := lookup.Dialer{Cache: names, Order: cmp.Or(cfg.Order, new(lookup.Order)), Rotate: true}
	dial := httptunnel.Through(proxy, dialer.DialContext)
	awaitLookup := func(ctx context.Context, cc *grpc.ClientConn) {
		if cc.GetState() != connectivity.Ready {
			_, _ = names.Addresses(ctx, host) // the dial reports a failure
		}
	}
	own := []grpc.DialOption{
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }),
		grpc.WithChainUnaryInterceptor(func(ctx context.Context, method string, request, response any, cc *grpc.ClientConn,
			invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
			awaitLookup(ctx, cc)
			return invoke(ctx, method, request, response, cc, options...)
		}),
		grpc.WithChainStreamInterceptor(func(ctx context.Context, desc *grpc.StreamDesc, cc *grpc.ClientConn, method string,
			open grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
			awaitLookup(ctx, cc)
			return open(ctx, desc, cc, method, options...)
		}),
	}
	return grpc.NewClient("passthrough:///"+server.Host, append(own, options...)...)
}

// findProxy returns nil if there is none for the server.
func findProxy(proxies *httpproxy.Config, server *url.URL) (*url.URL, error) {
	if proxies == nil {
		return nil, nil
	}
	proxy, err := proxies.ProxyFunc()(server)
	if err != nil {
		return nil, fmt.Errorf("read HTTPS_PROXY: %w", err)
	}
	if proxy != nil {
		addDefaultPort(proxy)
	}
	return proxy, nil
}

// addDefaultPort adds the port that gRPC assumes.
func addDefaultPort(u *url.URL) {
	if u.Port() == "" {
		u.Host = net.JoinHostPort(u.Hostname(), "443")
	}
}

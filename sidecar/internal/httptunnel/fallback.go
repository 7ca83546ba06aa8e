package httptunnel

import (
	"context"
	"fmt"
	"net"
	"net/url"
	"sync"
	"time"

	"golang.org/x/net/http/httpproxy"

	"github.com/forgeyard/concurrency/shared/clock"
)

// headStart is how long a direct connection is tried alone. A firewall may drop it without a response.
// Linux repeats a lost SYN after one second.
const headStart = 1500 * time.Millisecond

// Fallback connects directly, and otherwise through the proxy that HTTPS_PROXY and NO_PROXY name. It is for
// connections whose safety does not depend on their path.
type Fallback struct {
	Environment *httpproxy.Config
	Dial        DialFunc
	Clock       clock.Clock

	direct sync.Map // the addresses that were reached directly, where a failure means that the server is down
}

type dialResult struct {
	conn net.Conn
	err  error
}

// DialContext connects to address.
func (f *Fallback) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	proxy := f.findProxy(address)
	_, hasWorkedDirectly := f.direct.Load(address)
	if proxy == nil || hasWorkedDirectly {
		return f.Dial(ctx, network, address)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	direct := startDial(ctx, f.dialDirectly, network, address)
	timer := f.Clock.NewTimer(headStart)
	defer timer.Stop()
	var directErr error
	select {
	case r := <-direct:
		if r.err == nil {
			return r.conn, nil
		}
		direct, directErr = nil, r.err
	case <-timer.C():
	}

	proxied := startDial(ctx, Through(proxy, f.Dial), network, address)
	var proxyErr error
	for direct != nil || proxied != nil {
		var r dialResult
		select {
		case r = <-direct:
			direct, directErr = nil, r.err
		case r = <-proxied:
			proxied, proxyErr = nil, r.err
		}
		if r.err == nil {
			go closeUnused(direct, proxied)
			return r.conn, nil
		}
	}
	return nil, fmt.Errorf("%w; with HTTPS_PROXY, %w", directErr, proxyErr)
}

// findProxy returns nil also for a proxy that is not spoken to in plain HTTP.
func (f *Fallback) findProxy(address string) *url.URL {
	proxy, err := f.Environment.ProxyFunc()(&url.URL{Scheme: "https", Host: address})
	if err != nil || proxy == nil || proxy.Scheme != "http" {
		return nil
	}
	return proxy
}

func (f *Fallback) dialDirectly(ctx context.Context, network, address string) (net.Conn, error) {
	c, err := f.Dial(ctx, network, address)
	if err == nil {
		f.direct.Store(address, struct{}{})
	}
	return c, err
}

func startDial(ctx context.Context, dial DialFunc, network, address string) <-chan dialResult {
	result := make(chan dialResult, 1)
	go func() {
		c, err := dial(ctx, network, address)
		result <- dialResult{c, err}
	}()
	return result
}

// closeUnused waits for the attempts that are not nil.
func closeUnused(attempts ...<-chan dialResult) {
	for _, attempt := range attempts {
		if attempt == nil {
			continue
		}
		if r := <-attempt; r.err == nil {
			r.conn.Close()
		}
	}
}

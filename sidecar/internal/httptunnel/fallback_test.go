package httptunnel_test

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http/httpproxy"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/internal/httptunnel"
)

var errNoRoute = errors.New("no route")

func connect(context.Context) (net.Conn, error) {
	c, _ := net.Pipe()
	return c, nil
}

func refuse(context.Context) (net.Conn, error) { return nil, errNoRoute }

func drop(ctx context.Context) (net.Conn, error) {
	<-ctx.Done()
	return nil, ctx.Err()
}

// network has a proxy, and a direct way that a test can change.
type network struct {
	proxy  fakeProxy
	direct func(context.Context) (net.Conn, error)
}

func (n *network) newFallback(noProxy string) *httptunnel.Fallback {
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		if address == "proxy:3128" {
			return n.proxy.dial(ctx, network, address)
		}
		return n.direct(ctx)
	}
	return &httptunnel.Fallback{Environment: &httpproxy.Config{HTTPSProxy: "proxy:3128", NoProxy: noProxy}, Dial: dial, Clock: clock.System()}
}

func TestFallback_UsesTheProxyIfThereIsNoDirectWay(t *testing.T) {
	for name, direct := range map[string]func(context.Context) (net.Conn, error){"refused": refuse, "dropped": drop} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := &network{proxy: newFakeProxy("HTTP/1.1 200 OK\r\n\r\n"), direct: direct}

				_, err := n.newFallback("").DialContext(t.Context(), "tcp", "authority:7400")

				require.NoError(t, err)
				require.Equal(t, "authority:7400", (<-n.proxy.requests).RequestURI)
			})
		})
	}
}

func TestFallback_StaysDirectOnceThatHasWorked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := &network{proxy: newFakeProxy("HTTP/1.1 200 OK\r\n\r\n"), direct: connect}
		fallback := n.newFallback("")
		_, err := fallback.DialContext(t.Context(), "tcp", "authority:7400")
		require.NoError(t, err)

		n.direct = refuse
		_, err = fallback.DialContext(t.Context(), "tcp", "authority:7400")

		require.ErrorIs(t, err, errNoRoute)
		require.Empty(t, n.proxy.requests)
	})
}

func TestFallback_RespectsNoProxy(t *testing.T) {
	n := &network{proxy: newFakeProxy("HTTP/1.1 200 OK\r\n\r\n"), direct: refuse}

	_, err := n.newFallback("authority").DialContext(t.Context(), "tcp", "authority:7400")

	require.ErrorIs(t, err, errNoRoute)
	require.Empty(t, n.proxy.requests)
}

func TestFallback_NamesBothFailures(t *testing.T) {
	n := &network{proxy: newFakeProxy("HTTP/1.1 403 No\r\n\r\n"), direct: refuse}

	_, err := n.newFallback("").DialContext(t.Context(), "tcp", "authority:7400")

	require.EqualError(t, err, "no route; with HTTPS_PROXY, the HTTP proxy proxy:3128 responded 403 Forbidden to CONNECT authority:7400")
}

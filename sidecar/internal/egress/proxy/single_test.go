package proxy_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// idempotentCatchAllRoute makes every request idempotent, so that connections are pooled.
func idempotentCatchAllRoute() []route.Route {
	return []route.Route{{Name: "any", Path: "/**", Kind: route.Mutation, Safety: effect.Idempotent}}
}

// TestFC63_OneReceiptPerEffect is the case in which net/http.Transport sends a
// request again by itself: a reused connection whose server reads the request
// and closes, all the more when an Idempotency-Key is present.
//
// Field case FC-63: An HTTP client silently repeated a write on a reused connection, more so with an Idempotency-Key
// (Go net/http).
// Here: A provider gets each effect at most once from the sidecar.
//
// Proxy trap 1: Silent replay over HTTP/1. Go's http.Transport repeats a request on a new connection when the old one
// breaks and the request counts as replayable. An Idempotency-Key or X-Idempotency-Key header makes it replayable, if
// it has no body or can produce its body again (isReplayable and shouldRetryRequest in net/http;
// https://github.com/golang/go/issues/19943). A provider that read the request and then closed got it twice, and the
// caller saw 200 (measured). The proxy sends writes through a client of its own (sidecar/internal/egress/proxy/http1)
// or, for gRPC, through http.ClientConn. Both make one attempt.
func TestFC63_OneReceiptPerEffect(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"POST", "PUT", "PATCH", "DELETE"} {
		for _, body := range []string{"", "plan"} {
			for _, key := range []string{"", "caller-key"} {
				for _, reset := range []bool{false, true} {
					t.Run(fmt.Sprintf("%s body=%t key=%t rst=%t", method, body != "", key != "", reset), func(t *testing.T) {
						t.Parallel()
						checkSentOnce(t, method, body, key, reset)
					})
				}
			}
		}
	}
}

func checkSentOnce(t *testing.T, method, body, key string, reset bool) {
	var receipts atomic.Int64
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		defer c.Close()
		in := bufio.NewReader(c)
		for n := 1; ; n++ {
			req, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			io.Copy(io.Discard, req.Body)
			if req.URL.Path == "/warm" {
				fmt.Fprint(c, "HTTP/1.1 204 No Content\r\n\r\n")
				continue
			}
			receipts.Add(1)
			if reset {
				c.SetLinger(0)
			}
			return // read, and never answered
		}
	})
	b := setup(t, up.addr, options{routes: idempotentCatchAllRoute()})
	resp, _ := b.sendRequest("PUT", "/warm", "") // leaves a pooled connection
	require.Equal(t, 204, resp.StatusCode)
	var header []string
	if key != "" {
		header = []string{"Idempotency-Key", key}
	}
	resp, text := b.sendRequest(method, "/plans/prod", body, header...)
	b.requireRefusal(resp, text, "outcome-unknown")
	require.Equal(t, http.StatusGatewayTimeout, resp.StatusCode)
	require.EqualValues(t, 1, receipts.Load())
	require.EqualValues(t, 1, up.conns.Load(), "the pooled connection was used, and no other after it")
	require.Equal(t, effect.Unknown, b.awaitOutcome().State)
}

// TestTrap03_AStaleConnectionIsNotUsedTwice: the server closes an idle
// connection; the next call goes out on a fresh one, once.
//
// Proxy trap 3: Stale connections. A provider can close an idle connection while the next request is being written.
// Then nobody knows whether the request arrived. So the proxy reuses a connection only for operations that are safe to
// retry, and only if it has been idle for at most 5 s. All other operations get a fresh connection, because a provider
// that reloads closes idle connections of any age.
//
// A provider with reuse_within accepts that risk: operations that are not safe to retry may then use a connection that
// has just been used. They are still sent only once, and the gate still checks them just before their first byte. If
// the hold that last used a connection is lost, the connection is closed and never reused. By default, the writes of a
// controller that uses the setting leader reuse connections within 1 s, if nobody needs their outcome.
//
// An idle connection can occupy a worker of a small server. So the proxy keeps few of them: reads, probes and writes
// share one pool, and the proxy closes an idle connection whenever it opens a new one. These rules also cover HTTP/2
// connections, which carry gRPC reads and the reads that the sidecar checks with pings. Before a write uses the
// connection of a read, the proxy sets SO_LINGER to 0 on it, so that a close resets it.
//
// A new connection resumes the last TLS session of its provider. It sends no early data, which an attacker could
// replay. If a handshake that offered a session fails, the proxy makes one full handshake on another connection. No
// byte of the request has left by then.
func TestTrap03_AStaleConnectionIsNotUsedTwice(t *testing.T) {
	t.Parallel()
	var receipts atomic.Int64
	closed := make(chan struct{}, 8)
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			receipts.Add(1)
			fmt.Fprint(c, "HTTP/1.1 204 No Content\r\n\r\n")
		}
		c.Close()
		closed <- struct{}{}
	})
	b := setup(t, up.addr, options{routes: idempotentCatchAllRoute()})
	for range 3 {
		b.sendRequest("PUT", "/x", "")
		<-closed
	}
	outcomes := map[effect.State]int64{}
	for _, e := range b.journal.List(filterForAllEffects()) {
		outcomes[e.State]++
	}
	require.Equal(t, receipts.Load(), outcomes[effect.Succeeded], "each receipt is one effect, each effect at most one receipt: %v", outcomes)
	require.EqualValues(t, 3, outcomes[effect.Succeeded]+outcomes[effect.Failed]+outcomes[effect.Unknown])
}

// TestTrap04_NothingIsRetriedAtAnyStage breaks the connection at each stage.
//
// Proxy trap 4: Automatic retries. A proxy must not retry requests that are not idempotent (RFC 9110, section 9.2.2,
// https://www.rfc-editor.org/rfc/rfc9110#section-9.2.2). There is no retry for writes anywhere in the data path.
func TestTrap04_NothingIsRetriedAtAnyStage(t *testing.T) {
	t.Parallel()
	for stage, tc := range map[string]struct {
		serve func(c *net.TCPConn)
		code  string
		state effect.State
	}{
		"reset after one byte":      {func(c *net.TCPConn) { c.Read(make([]byte, 1)); c.SetLinger(0) }, "outcome-unknown", effect.Unknown},
		"closed after it has read":  {func(c *net.TCPConn) { http.ReadRequest(bufio.NewReader(c)) }, "outcome-unknown", effect.Unknown},
		"half an answer":            {func(c *net.TCPConn) { http.ReadRequest(bufio.NewReader(c)); fmt.Fprint(c, "HTTP/1.1 200 O") }, "outcome-unknown", effect.Unknown},
		"an answer that is no HTTP": {func(c *net.TCPConn) { http.ReadRequest(bufio.NewReader(c)); fmt.Fprint(c, "220 smtp ready\r\n") }, "outcome-unknown", effect.Unknown},
	} {
		t.Run(stage, func(t *testing.T) {
			t.Parallel()
			up := startTCPProvider(t, func(_ int64, c *net.TCPConn) { defer c.Close(); tc.serve(c) })
			b := setup(t, up.addr, options{})
			resp, text := b.sendRequest("POST", "/x", "body", "Idempotency-Key", "k")
			b.requireRefusal(resp, text, tc.code)
			require.EqualValues(t, 1, up.conns.Load())
			require.Equal(t, tc.state, b.awaitOutcome().State)
			resp, text = b.sendRequest("POST", "/x", "body", "Idempotency-Key", "k")
			b.requireRefusal(resp, text, "effect-unknown")
			require.EqualValues(t, 1, up.conns.Load(), "the caller's own retry does not leave either")
		})
	}
}

func TestAProviderThatIsNotThereIsNotSent(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	addr := l.Addr().String()
	l.Close()
	b := setup(t, addr, options{})
	resp, text := b.sendRequest("POST", "/x", "body", "Idempotency-Key", "k")
	b.requireRefusal(resp, text, "provider-unreachable")
	require.Contains(t, text, " at "+addr+": dial: connection refused. Check that it runs there, or correct its URL and reload the sidecar")
	require.Equal(t, http.StatusBadGateway, resp.StatusCode)
	e := b.awaitOutcome()
	require.Equal(t, effect.Failed, e.State)
	require.Contains(t, e.Reason, "not-sent")
	resp, text = b.sendRequest("POST", "/x", "body", "Idempotency-Key", "k")
	b.requireRefusal(resp, text, "provider-unreachable") // the key is free: nothing was executed
}

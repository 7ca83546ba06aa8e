package proxy_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// TestTrap06_TheCallerCannotRemoveOrForgeOurHeaders (and 8): hop-by-hop
// tricks, other spellings.
//
// Proxy trap 6: Hop-by-hop headers. A caller can send Connection: Fencing-Token to make a proxy remove a header that
// the proxy itself has set (https://github.com/golang/go/issues/50580, CVE-2021-33197). The proxy drops hop-by-hop
// headers and the caller's copies of fencing headers first, and then sets its own.
func TestTrap06_TheCallerCannotRemoveOrForgeOurHeaders(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	resp, _ := b.sendRaw("PUT " + b.proxyPath("/x") + " HTTP/1.1\r\nHost: " + b.addr + "\r\nContent-Length: 0\r\n" +
		"Connection: close, Fencing-Token, Idempotency-Key, X-Secret\r\nX-Secret: 1\r\nX-Kept: 2\r\n" +
		"Fencing-Token: 99\r\nFencing_Token: 98\r\nfencing-scope: evil/x:y\r\nFENCING-LEASE: L9\r\nFencing-Signature: s\r\n" +
		"Forgeyard-Refusal: none\r\nIdempotency_Key: k\r\nX-Forwarded-For: 1.2.3.4\r\n\r\n")
	require.Equal(t, 200, resp.StatusCode)
	got := (<-up.got).header
	require.Equal(t, []string{"42"}, got["Fencing-Token"])
	require.Equal(t, []string{"acme/environment:prod"}, got["Fencing-Scope"])
	require.Equal(t, []string{"L1"}, got["Fencing-Lease"])
	require.Equal(t, "2", got.Get("X-Kept"))
	require.Equal(t, "1.2.3.4", got.Get("X-Forwarded-For"), "end-to-end headers pass, and none is added")
	for name := range got {
		folded := strings.NewReplacer("-", "", "_", "").Replace(strings.ToLower(name))
		require.NotContains(t, []string{"fencingsignature", "forgeyardrefusal", "xsecret"}, folded)
		require.NotContains(t, name, "_")
	}
	require.Len(t, got["Idempotency-Key"], 1, "derived from the effect")
	require.Regexp(t, `^[0-9a-f]{8}-[0-9a-f]{4}-8[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$`, got.Get("Idempotency-Key"))
}

// TestTrap09_AmbiguousFramingIsReEmittedOrRefused sends what two servers could
// read differently, and records the provider's bytes.
//
// Proxy trap 9: Ambiguous framing. Two servers can disagree about where a request ends if it has both Content-Length
// and Transfer-Encoding, or a malformed length. The proxy refuses what is malformed. It reads the body and sends it
// with a length of its own, so the caller's framing never reaches the provider.
func TestTrap09_AmbiguousFramingIsReEmittedOrRefused(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		head, body string
		accepted   bool
	}{
		"CL and TE":              {"Content-Length: 4\r\nTransfer-Encoding: chunked\r\n", "3\r\nabc\r\n0\r\n\r\n", true}, // one reading: TE, and our own length goes on
		"two lengths":            {"Content-Length: 3\r\nContent-Length: 4\r\n", "abc", false},
		"a signed length":        {"Content-Length: +3\r\n", "abc", false},
		"an unknown TE":          {"Transfer-Encoding: xchunked\r\n", "3\r\nabc\r\n0\r\n\r\n", false},
		"two TEs":                {"Transfer-Encoding: chunked, identity\r\n", "3\r\nabc\r\n0\r\n\r\n", false},
		"two hosts":              {"Host: other\r\nContent-Length: 0\r\n", "", false},
		"space before the colon": {"Content-Length : 3\r\n", "abc", false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			up := startRecorder(t, nil)
			b := setup(t, up.addr, options{})
			resp, _ := b.sendRaw("POST " + b.proxyPath("/x") + " HTTP/1.1\r\nHost: " + b.addr + "\r\nConnection: close\r\n" + tc.head + "\r\n" + tc.body)
			if !tc.accepted {
				require.GreaterOrEqual(t, resp.StatusCode, 400)
				up.requireNoRequest(t)
				return
			}
			require.Equal(t, 200, resp.StatusCode)
			got := <-up.got
			require.Equal(t, "abc", got.body)
			require.Empty(t, got.header["Transfer-Encoding"])
		})
	}
}

// TestTrap10_AMalformedBodyNeverStartsAnEffect: the provider gets no byte.
//
// Proxy trap 10: Malformed bodies. A streaming proxy has already sent the head of a request when it finds a broken
// chunk in the body (measured). Here the whole body is read first, up to body_limit (1 GiB by default). A body that is
// broken or too large never starts an effect. gRPC calls without a key are streamed; if their caller breaks off, the
// effect is unknown.
//
// Reading first hides the progress of a large upload, and its client can time out. So some uploads are streamed. They
// must state their length, and the provider must discard an incomplete body. If one ends before its last byte, the
// proxy resets the connection, and the effect has failed. The journal marks the intent of a streamed upload as
// incomplete, and removes the mark with a sync before the last byte is sent. After a restart, the sidecar therefore
// knows that an upload which still has the mark has failed, unless the log is damaged.
func TestTrap10_AMalformedBodyNeverStartsAnEffect(t *testing.T) {
	t.Parallel()
	for name, rest := range map[string]string{
		"bad chunk size":  "Transfer-Encoding: chunked\r\n\r\nzz\r\nabc\r\n",
		"truncated chunk": "Transfer-Encoding: chunked\r\n\r\n5\r\nabc",
		"short body":      "Content-Length: 10\r\n\r\nabc",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			up := startRecorder(t, nil)
			b := setup(t, up.addr, options{})
			conn, err := net.Dial("tcp", b.addr)
			require.NoError(t, err)
			defer conn.Close()
			fmt.Fprint(conn, "POST "+b.proxyPath("/x")+" HTTP/1.1\r\nHost: "+b.addr+"\r\n"+rest)
			require.NoError(t, conn.(*net.TCPConn).CloseWrite())
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			require.NoError(t, err)
			require.Equal(t, 400, resp.StatusCode)
			<-b.gate.Idle(b.hold.Term.Key)
			up.requireNoRequest(t)
		})
	}
}

// TestTrap12_TheFenceComesBefore100Continue: a blocked caller sends no body.
//
// Proxy trap 12: Expect: 100-continue. A client that waits for 100 Continue sends its body only then. The gate decides
// before that, so a refused caller sends no body.
func TestTrap12_TheFenceComesBefore100Continue(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	head := "PUT " + b.proxyPath("/x") + " HTTP/1.1\r\nHost: " + b.addr + "\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n"
	conn, err := net.Dial("tcp", b.addr)
	require.NoError(t, err)
	defer conn.Close()
	require.NoError(t, conn.SetDeadline(time.Now().Add(patience)))
	in := bufio.NewReader(conn)
	fmt.Fprint(conn, head)
	line, err := in.ReadString('\n')
	require.NoError(t, err)
	require.Contains(t, line, "100 Continue")
	fmt.Fprint(conn, "abc")
	_, err = in.ReadString('\n') // the empty line of the 100
	require.NoError(t, err)
	resp, err := http.ReadResponse(in, nil)
	require.NoError(t, err)
	require.Equal(t, 200, resp.StatusCode)
	got := <-up.got
	require.Equal(t, "abc", got.body)
	require.Empty(t, got.header.Get("Expect"))

	b.publishHold(func(x *ownership.Term) { x.State = ownership.Lost })
	resp, text := b.sendRaw(head)
	b.requireRefusal(resp, text, "lost") // the first line is the refusal, not a 100
	up.requireNoRequest(t)
}

// TestTrap13_ABlockedUploadSeesTheRefusal: not a reset, up to the drain limit.
//
// Proxy trap 13: Refused uploads. A server that refuses a large upload without reading it resets the connection, and
// the client never sees the reason. The proxy reads up to 4 MiB of a refused body.
func TestTrap13_ABlockedUploadSeesTheRefusal(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	b.publishHold(func(x *ownership.Term) { x.State = ownership.Lost })
	for _, size := range []int{1 << 10, 300 << 10, 3 << 20} {
		resp, text := b.sendRequest("PUT", "/x", strings.Repeat("x", size))
		b.requireRefusal(resp, text, "lost")
	}
	up.requireNoRequest(t)
}

// TestTrap16_TheQueryPassesByteForByteOrNotAtAll: signatures cover it.
//
// Proxy trap 16: Query strings. httputil.ReverseProxy drops query parameters with a semicolon (measured), which breaks
// signatures. The proxy forwards a query byte for byte. It refuses a write if two servers could split its query into
// different parameters.
func TestTrap16_TheQueryPassesByteForByteOrNotAtAll(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	const query = "?x=%2F..%2f&y=a+b%20c&y=2&empty=&z"
	b.sendRequest("PUT", "/x"+query, "")
	require.Equal(t, "/x"+query, (<-up.got).uri)
	b.sendRequest("GET", "/x"+query, "")
	require.Equal(t, "/x"+query, (<-up.got).uri)
	resp, text := b.sendRequest("PUT", "/x?a=1;b=2", "")
	b.requireRefusal(resp, text, "bad-request")
	up.requireNoRequest(t)
}

// TestTrap17_TrickyPathsAreRefusedBeforeTheRouteTable.
func TestTrap17_TrickyPathsAreRefusedBeforeTheRouteTable(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{routes: []route.Route{{Name: "run", Path: "/a/b", Kind: route.Mutation}}})
	for _, path := range []string{"/a/%2e%2e/b", "/a%2Fb", "//a", "/a//b", "/a/../b", "/a;v=1/b", "/a%5cb", "/a%252Fb"} {
		for _, method := range []string{"PUT", "GET"} {
			resp, text := b.sendRaw(method + " " + b.proxyPath(path) + " HTTP/1.1\r\nHost: " + b.addr + "\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
			b.requireRefusal(resp, text, "bad-request")
		}
	}
	up.requireNoRequest(t)
}

// TestTrap18_ThisIsNoForwardProxy: absolute targets, foreign hosts.
//
// Proxy trap 18: Absolute targets. A client can send POST http://other-host/... to a reverse proxy, or a Host of
// another server over an intercepted connection. Both are refused.
func TestTrap18_ThisIsNoForwardProxy(t *testing.T) {
	t.Parallel()
	up, other := startRecorder(t, nil), startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	for _, request := range []string{
		"POST http://" + other.addr + b.proxyPath("/x") + " HTTP/1.1\r\nHost: " + other.addr + "\r\n",
		"POST http://" + other.addr + b.proxyPath("/x") + " HTTP/1.1\r\nHost: " + b.addr + "\r\n",
		"POST " + b.proxyPath("/x") + " HTTP/1.1\r\nHost: evil.example\r\n",
		"POST " + b.proxyPath("/x") + " HTTP/1.1\r\nHost: 192.0.2.1:" + strings.Split(b.addr, ":")[1] + "\r\n",
	} {
		resp, text := b.sendRaw(request + "Content-Length: 0\r\nConnection: close\r\n\r\n")
		b.requireRefusal(resp, text, "bad-request")
	}
	up.requireNoRequest(t)
	other.requireNoRequest(t)
}

// TestTrap20_ABrowserPageOfAnotherOriginIsRefused.
//
// Proxy trap 20: Web pages. A web page in a browser on the same machine can send requests to a loopback port. The proxy
// checks Host and Origin, and needs the hold key.
func TestTrap20_ABrowserPageOfAnotherOriginIsRefused(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	resp, text := b.sendRequest("POST", "/x", "", "Origin", "https://evil.example", "Sec-Fetch-Site", "cross-site")
	b.requireRefusal(resp, text, "route-denied")
	up.requireNoRequest(t)
}

// TestKeysCannotBeToldApart: unknown, malformed and foreign ones, and none is
// ever logged or sent on.
func TestKeysCannotBeToldApart(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	var texts []string
	for _, key := range []string{ownership.NewKey().Secret(), strings.Repeat("0", 32), "short", strings.Repeat("z", 32)} {
		resp, text := b.sendRaw("PUT /h/" + key + "/p/x HTTP/1.1\r\nHost: " + b.addr + "\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
		b.requireRefusal(resp, text, "no-hold")
		require.NotContains(t, text, key)
		texts = append(texts, text)
	}
	for _, text := range texts {
		require.Equal(t, texts[0], text)
	}
	b.sendRequest("PUT", "/x", "body")
	got := <-up.got
	require.NotContains(t, got.uri, b.hold.Term.Key.Secret())
	secret := b.hold.Term.Key.Secret()
	for _, path := range []string{"/" + secret, "/x?k=" + secret, "/x?k=%" + strconv.FormatInt(int64(secret[0]), 16) + secret[1:]} {
		resp, text := b.sendRequest("PUT", path, "body")
		b.requireRefusal(resp, text, "bad-request")
		require.Contains(t, text, "names the hold key")
	}
	up.requireNoRequest(t)
	for _, entry := range b.logs.All() {
		line := fmt.Sprint(entry.Message, entry.ContextMap())
		require.NotContains(t, line, b.hold.Term.Key.Secret())
	}
}

// TestFC61_AReadCannotBecomeAWrite at a provider whose framework takes another method
// from a header.
func TestFC61_AReadCannotBecomeAWrite(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{routes: []route.Route{{Name: "search", Methods: []string{"POST"}, Path: "/search", Kind: route.Read}}})
	for _, name := range []string{"X-HTTP-Method-Override", "X_HTTP_Method", "x-method-override"} {
		for method, path := range map[string]string{"GET": "/x", "POST": "/search"} {
			resp, text := b.sendRequest(method, path, "", name, "DELETE")
			b.requireRefusal(resp, text, "bad-request")
		}
	}
	up.requireNoRequest(t)
	for _, method := range []string{"GET", "PUT"} {
		resp, _ := b.sendRequest(method, "/x", "", "X-HTTP-Method-Override", "GET")
		require.Equal(t, http.StatusOK, resp.StatusCode, "a long query may travel as a POST")
		<-up.got
	}
}

func TestWhatIsNotConfiguredIsNamed(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	resp, text := b.sendRaw("PUT /h/" + b.hold.Term.Key.Secret() + "/nowhere/x HTTP/1.1\r\nHost: " + b.addr + "\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
	b.requireRefusal(resp, text, "route-denied")
	require.Contains(t, text, `nowhere`)
	resp, text = b.sendRequest("POST", "/x", "", "Idempotency-Key", strings.Repeat("k", 256))
	b.requireRefusal(resp, text, "bad-request")
	require.Contains(t, text, "256")
	resp, text = b.sendRequest("POST", "/x", "", "Idempotency-Key", `"k`)
	b.requireRefusal(resp, text, "bad-request")
	require.Contains(t, text, "closing quote")
	up.requireNoRequest(t)
}

package proxy_test

import (
	"bufio"
	"compress/gzip"
	"crypto/sha256"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// TestTrap21_AnswersPassByteForByte: no transparent gzip.
//
// Proxy trap 21: Transparent compression. http.Transport asks for gzip by itself and then unpacks the response, which
// changes its length and headers. This is turned off. net/http also changes the case of header names and guesses a
// Content-Type. The proxy restores the case, and prevents the guess. What the proxy changes lists the rest.
func TestTrap21_AnswersPassByteForByte(t *testing.T) {
	t.Parallel()
	var packed strings.Builder
	z := gzip.NewWriter(&packed)
	fmt.Fprint(z, "plan")
	z.Close()
	up := startRecorder(t, func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Encoding", "gzip")
		fmt.Fprint(w, packed.String())
	})
	b := setup(t, up.addr, options{})
	for _, method := range []string{"GET", "POST"} {
		resp, body := b.sendRequest(method, "/x", "")
		require.Equal(t, packed.String(), body)
		require.Equal(t, "gzip", resp.Header.Get("Content-Encoding"))
		require.Empty(t, (<-up.got).header.Get("Accept-Encoding"), "nothing was asked for that the caller did not ask for")
	}
}

// TestFC62_AnAnswerThatComesBeforeTheUploadEndsCounts: the provider reads the head, refuses, and
// closes the connection, so that the rest of the upload cannot be written.
func TestFC62_AnAnswerThatComesBeforeTheUploadEndsCounts(t *testing.T) {
	t.Parallel()
	for _, status := range []int{http.StatusRequestEntityTooLarge, http.StatusUnauthorized} {
		up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
			http.ReadRequest(bufio.NewReader(c))
			fmt.Fprintf(c, "HTTP/1.1 %d No\r\nContent-Length: 2\r\n\r\nno", status)
			c.Close()
		})
		b := setup(t, up.addr, options{routes: []route.Route{{Name: "search", Methods: []string{"POST"}, Path: "/search", Kind: route.Read}}})
		image := strings.Repeat("x", 16<<20)
		for range 4 {
			resp, text := b.sendRequest("PUT", "/image", image)
			require.Equal(t, status, resp.StatusCode, text)
			require.Equal(t, "no", text)
			require.Equal(t, effect.Failed, b.awaitOutcome().State)
		}
		require.EqualValues(t, 4, up.conns.Load(), "a connection that broke is not used again")
		resp, text := b.sendRequest("POST", "/search", image)
		require.Equal(t, status, resp.StatusCode, text)
	}
}

// TestAReadMayTakeAsLongAsAChange: the provider answers neither.
func TestAReadMayTakeAsLongAsAChange(t *testing.T) {
	t.Parallel()
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) { io.Copy(io.Discard, c) })
	b := setup(t, up.addr, options{limit: 200 * time.Millisecond})
	resp, text := b.sendRequest("GET", "/rollout?wait=10m", "")
	b.requireRefusal(resp, text, "provider-unreachable")
	require.Contains(t, text, "within 200ms")
	require.NotContains(t, text, "not reached")
}

// TestTrap22_ARedirectIsPassedOnNotFollowed: 307 would repeat the mutation.
//
// Proxy trap 22: Redirects. Following a 307 or 308 repeats the write at another address. The proxy passes redirects on
// and follows none. The client's next request is classified by its own path, so a profile must know both addresses.
func TestTrap22_ARedirectIsPassedOnNotFollowed(t *testing.T) {
	t.Parallel()
	second := startRecorder(t, nil)
	up := startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		http.Redirect(w, r, "http://"+second.addr+"/x", http.StatusTemporaryRedirect)
	})
	b := setup(t, up.addr, options{})
	resp, _ := b.sendRequest("POST", "/x", "body")
	require.Equal(t, http.StatusTemporaryRedirect, resp.StatusCode)
	second.requireNoRequest(t)
	e := b.awaitOutcome()
	require.Equal(t, effect.Failed, e.State)
	require.Contains(t, e.Reason, "redirected")
}

// TestTrap25_AnAnswerCutShortIsAbortedNotCompleted: the effect succeeded, the
// caller sees that the body is not whole.
//
// Proxy trap 25: Truncated responses. If the provider's response breaks off after a 2xx head, the effect has succeeded,
// but the caller must see that the response is incomplete. The proxy aborts it.
func TestTrap25_AnAnswerCutShortIsAbortedNotCompleted(t *testing.T) {
	t.Parallel()
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		http.ReadRequest(bufio.NewReader(c))
		fmt.Fprint(c, "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nonly this")
		c.Close()
	})
	b := setup(t, up.addr, options{})
	req, err := http.NewRequestWithContext(t.Context(), "POST", b.proxyURL("/x"), nil)
	require.NoError(t, err)
	resp, err := b.client.Do(req)
	require.NoError(t, err)
	defer resp.Body.Close()
	_, err = io.ReadAll(resp.Body)
	require.ErrorIs(t, err, io.ErrUnexpectedEOF)
	require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
}

// TestTrap26_StreamsFlowAtOnce: the caller has the first part before the
// second one exists.
//
// Proxy trap 26: Streaming. A proxy that buffers responses delays progress output and watches. The proxy passes each
// part on at once, including the headers. For example, docker run starts its container only when it has the response
// headers of POST .../wait. For a 2xx without a length, the outcome is recorded when the body has ended, and before the
// caller sees that end.
func TestTrap26_StreamsFlowAtOnce(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"GET", "POST"} {
		next := make(chan struct{})
		up := startRecorder(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, "first")
			w.(http.Flusher).Flush()
			<-next
			fmt.Fprint(w, "second")
		})
		b := setup(t, up.addr, options{})
		req, err := http.NewRequestWithContext(t.Context(), method, b.proxyURL("/watch"), nil)
		require.NoError(t, err)
		resp, err := b.client.Do(req)
		require.NoError(t, err)
		part := make([]byte, 5)
		_, err = io.ReadFull(resp.Body, part)
		require.NoError(t, err)
		close(next)
		rest, err := io.ReadAll(resp.Body)
		require.NoError(t, err)
		require.Equal(t, "firstsecond", string(part)+string(rest))
		resp.Body.Close()
	}
}

// TestTrap28_NothingLeadsTheClientAroundTheProxy (and 7): Alt-Svc, our own
// refusal header, hop-by-hop headers, also those of an informational answer.
//
// Proxy trap 28: Alternative services. An Alt-Svc header in a response can make a client bypass the proxy. It is
// removed.
func TestTrap28_NothingLeadsTheClientAroundTheProxy(t *testing.T) {
	t.Parallel()
	for _, method := range []string{"GET", "POST"} {
		up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
			http.ReadRequest(bufio.NewReader(c))
			fmt.Fprint(c, "HTTP/1.1 103 Early Hints\r\nConnection: X-Secret\r\nX-Secret: 1\r\nAlt-Svc: h3=\":443\"\r\n\r\n"+
				"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nAlt-Svc: h3=\":443\"\r\nForgeyard-Refusal: lost\r\nFencing-Token: 1\r\n"+
				"Connection: X-Secret\r\nX-Secret: 1\r\nX-Kept: 2\r\n\r\nok")
			c.Close()
		})
		b := setup(t, up.addr, options{})
		conn, err := net.Dial("tcp", b.addr)
		require.NoError(t, err)
		fmt.Fprint(conn, method+" "+b.proxyPath("/x")+" HTTP/1.1\r\nHost: "+b.addr+"\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
		text, err := io.ReadAll(conn)
		require.NoError(t, err)
		conn.Close()
		for _, absent := range []string{"Alt-Svc", "Refusal", "Fencing", "X-Secret", "103"} {
			require.NotContains(t, string(text), absent, method)
		}
		require.Contains(t, string(text), "X-Kept: 2")
	}
}

// TestTrap27_TheHostIsTheProviders and X-Forwarded headers are not added.
func TestTrap27_TheHostIsTheProviders(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{})
	for _, method := range []string{"GET", "PUT"} {
		b.sendRequest(method, "/x", "")
		got := <-up.got
		require.Equal(t, up.addr, got.host)
		for name := range got.header {
			require.NotContains(t, name, "Forwarded")
		}
	}
}

func TestI7_OneExecutionOfAKey(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusCreated) })
	b := setup(t, up.addr, options{})
	key := []string{"Idempotency-Key", `"quoted"`}
	first, _ := b.sendRequest("POST", "/x", "body", key...)
	require.Equal(t, 201, first.StatusCode)
	require.Equal(t, []string{`"quoted"`}, (<-up.got).header["Idempotency-Key"], "the caller's own goes on unchanged")
	again, text := b.sendRequest("POST", "/x", "body", "Idempotency-Key", "quoted")
	require.Equal(t, 201, again.StatusCode, text)
	require.Equal(t, first.Header.Get(proxy.HeaderEffect), again.Header.Get(proxy.HeaderEffect), "bare and quoted name one key")
	resp, text := b.sendRequest("POST", "/x", "another body", key...)
	b.requireRefusal(resp, text, "key-conflict")
	resp, text = b.sendRequest("POST", "/x?other", "body", key...)
	b.requireRefusal(resp, text, "key-conflict")
	resp, text = b.sendRequest("POST", "/x", "body", append(key, "If-Match", "2")...)
	b.requireRefusal(resp, text, "key-conflict")
	up.requireNoRequest(t)
}

func TestI7_TwoAtOnceWithOneKeyAreOneReceipt(t *testing.T) {
	t.Parallel()
	leave := make(chan struct{})
	up := startRecorder(t, func(http.ResponseWriter, *http.Request) { <-leave })
	b := setup(t, up.addr, options{})
	var wg sync.WaitGroup
	codes := make(chan string, 8)
	for range 8 {
		wg.Go(func() {
			resp, _ := b.sendRequest("POST", "/x", "body", "Idempotency-Key", "k")
			codes <- resp.Header.Get(proxy.HeaderRefusal)
		})
	}
	for range 7 { // all but one are refused while it runs
		require.Equal(t, "effect-running", <-codes)
	}
	close(leave)
	wg.Wait()
	require.Empty(t, <-codes)
	require.Len(t, up.got, 1)
}

func TestBodiesAboveTheMemoryLimitAreSpooled(t *testing.T) {
	t.Parallel()
	up := startRecorder(t, nil)
	b := setup(t, up.addr, options{body: 4 << 20})
	big := strings.Repeat("0123456789abcdef", 3<<16)
	resp, _ := b.sendRequest("PUT", "/x", big)
	require.Equal(t, 200, resp.StatusCode)
	require.Equal(t, sha256.Sum256([]byte(big)), sha256.Sum256([]byte((<-up.got).body)))
	resp, text := b.sendRequest("PUT", "/x", strings.Repeat("x", 4<<20+1))
	b.requireRefusal(resp, text, "bad-request")
	require.Contains(t, text, "4194304")
	up.requireNoRequest(t)
}

func TestAGatedReadEndsWithTheHold(t *testing.T) {
	t.Parallel()
	entered := make(chan struct{})
	up := startRecorder(t, func(_ http.ResponseWriter, r *http.Request) { close(entered); <-r.Context().Done() })
	b := setup(t, up.addr, options{routes: []route.Route{{Name: "secret", Path: "/secret", Kind: route.Read, Gate: route.GateAll}}})
	done := make(chan int, 1)
	go func() {
		resp, _ := b.sendRequest("GET", "/secret", "")
		done <- resp.StatusCode
	}()
	<-entered
	b.gate.Cut(b.hold.Term.Key)
	require.Equal(t, 502, <-done)
	<-b.gate.Idle(b.hold.Term.Key)
}

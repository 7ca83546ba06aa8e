package http1_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy/http1"
)

func newSocketPair(t *testing.T) (socket, server net.Conn) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	socket, err = net.Dial("tcp", l.Addr().String())
	require.NoError(t, err)
	server, err = l.Accept()
	require.NoError(t, err)
	t.Cleanup(func() { socket.Close(); server.Close() })
	return socket, server
}

// newConnPair returns both ends of a connection.
func newConnPair(t *testing.T, secure bool) (*http1.Conn, net.Conn) {
	t.Helper()
	socket, server := newSocketPair(t)
	client := &http1.Client{Clock: clock.System()}
	if !secure {
		return client.NewConn(socket, socket.(http1.Socket)), server
	}
	keys := httptest.NewTLSServer(nil)
	keys.Close()
	trust := keys.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	trust.ServerName = "127.0.0.1"
	return client.NewConn(tls.Client(socket, trust), socket.(http1.Socket)), tls.Server(server, keys.TLS)
}

// respondAfterHead writes text when the head of a request has arrived.
func respondAfterHead(server net.Conn, text string) {
	go func() {
		if _, err := http.ReadRequest(bufio.NewReader(server)); err == nil {
			io.WriteString(server, text)
		}
	}()
}

func newRequest(t *testing.T, ctx context.Context, body []byte) *http.Request {
	req, err := http.NewRequestWithContext(ctx, "PUT", "http://provider/x", bytes.NewReader(body))
	require.NoError(t, err)
	return req
}

func sendRequest(t *testing.T, c *http1.Conn, body []byte) string {
	t.Helper()
	resp, err := c.RoundTrip(newRequest(t, t.Context(), body), nil)
	require.NoError(t, err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	require.NoError(t, err)
	return string(text)
}

func formatOKResponse(body string) string {
	return fmt.Sprintf("HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
}

func TestOnlyASilentConnectionIsIdle(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 8000) // read past the buffer, so that what follows stays inside TLS
	for name, tc := range map[string]struct {
		answer string
		then   func(net.Conn)
	}{
		"it closes":            {formatOKResponse("a"), func(c net.Conn) { c.Close() }},
		"it sends more later":  {formatOKResponse("a"), func(c net.Conn) { io.WriteString(c, "HTTP/1.1 408 Request Timeout\r\n\r\n") }},
		"it answers twice":     {formatOKResponse("a") + formatOKResponse("b"), nil},
		"after a long answer":  {formatOKResponse(long) + formatOKResponse("b"), nil},
		"it announces its end": {"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n", nil},
	} {
		for _, secure := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", TLS ", secure), func(t *testing.T) {
				t.Parallel()
				c, server := newConnPair(t, secure)
				respondAfterHead(server, "HTTP/1.1 103 Early Hints\r\n\r\n"+formatOKResponse("first"))
				require.Equal(t, "first", sendRequest(t, c, nil))
				require.True(t, c.Idle())
				respondAfterHead(server, tc.answer)
				sendRequest(t, c, []byte("plan"))
				if tc.then != nil {
					require.True(t, c.Idle())
					tc.then(server)
				}
				require.Eventually(t, func() bool { return !c.Idle() }, time.Minute, time.Millisecond)
			})
		}
	}
}

func TestEarlyResponse_EndsAnUploadThatTheServerDoesNotRead(t *testing.T) {
	t.Parallel()
	exectest.SkipIfShort(t)
	const size = 32 << 20
	for _, status := range []string{"200 OK", "413 Content Too Large"} {
		t.Run(status, func(t *testing.T) {
			t.Parallel()
			c, server := newConnPair(t, false)
			respondAfterHead(server, "HTTP/1.1 "+status+"\r\nContent-Length: 6\r\n\r\nenough")
			require.Equal(t, "enough", sendRequest(t, c, make([]byte, size)))
			require.False(t, c.Reusable())
			n, _ := io.Copy(io.Discard, server)
			require.Less(t, n, int64(size/2))
		})
	}
}

// The timeout for a stalled upload passes between the two parts that the server reads.
func TestEarlySuccess_LetsTheUploadContinueWhileItMoves(t *testing.T) {
	t.Parallel()
	const part = 32 << 20
	socket, server := newSocketPair(t)
	timers := &timerSignals{Manual: clocktest.New(time.Now()), started: make(chan time.Duration, 8)}
	c := (&http1.Client{Clock: timers}).NewConn(socket, socket.(http1.Socket))
	received := make(chan int64, 1)
	go func() {
		defer close(received)
		r, err := http.ReadRequest(bufio.NewReader(server))
		if err != nil {
			return
		}
		io.WriteString(server, formatOKResponse("begun"))
		timeout := <-timers.started
		first, _ := io.CopyN(io.Discard, r.Body, part)
		timers.Advance(timeout)
		rest, _ := io.Copy(io.Discard, r.Body)
		received <- first + rest
	}()
	require.Equal(t, "begun", sendRequest(t, c, make([]byte, 2*part)))
	require.EqualValues(t, 2*part, <-received)
}

// timerSignals is a clock that reports each new timer.
type timerSignals struct {
	*clocktest.Manual
	started chan time.Duration
}

func (c *timerSignals) NewTimer(d time.Duration) clock.Timer {
	defer func() { c.started <- d }()
	return c.Manual.NewTimer(d)
}

func TestTheContextEndsTheCall(t *testing.T) {
	t.Parallel()
	c, _ := newConnPair(t, false)
	ctx, cancel := context.WithCancel(t.Context())
	_, err := c.RoundTrip(newRequest(t, ctx, nil), cancel)
	require.ErrorIs(t, err, context.Canceled)
	require.False(t, c.ReceivedAnyByte())

	c, server := newConnPair(t, false)
	respondAfterHead(server, strings.TrimSuffix(formatOKResponse("half"), "lf"))
	ctx, cancel = context.WithCancel(t.Context())
	resp, err := c.RoundTrip(newRequest(t, ctx, nil), nil)
	require.NoError(t, err)
	cancel()
	_, err = io.ReadAll(resp.Body)
	require.ErrorIs(t, err, context.Canceled)
	require.True(t, c.ReceivedAnyByte())
	require.False(t, c.Reusable())
}

func TestAnEndlessHeadIsRefused(t *testing.T) {
	t.Parallel()
	c, server := newConnPair(t, false)
	respondAfterHead(server, strings.Repeat("HTTP/1.1 103 Early Hints\r\nLink: "+strings.Repeat("x", 1<<20)+"\r\n\r\n", 11))
	_, err := c.RoundTrip(newRequest(t, t.Context(), nil), nil)
	require.EqualError(t, err, "the response header is larger than 10 MiB")
}

func TestAMalformedRequestIsNotWritten(t *testing.T) {
	t.Parallel()
	for _, spoil := range []func(*http.Request){
		func(r *http.Request) { r.Method = "DELETE /y" },
		func(r *http.Request) { r.Header.Set("Name", "a\r\nFencing-Token: 9") },
		func(r *http.Request) { r.Header["Content-Length "] = []string{"9"} },
	} {
		c, server := newConnPair(t, false)
		req := newRequest(t, t.Context(), nil)
		spoil(req)
		_, err := c.RoundTrip(req, nil)
		require.Error(t, err)
		got, _ := io.ReadAll(server)
		require.Empty(t, got)
	}
}

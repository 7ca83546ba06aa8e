package proxy_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/journal"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// An upload of these tests has two halves.
const (
	halfUpload  = 1 << 20
	wholeUpload = 2 * halfUpload
)

// withAtomicRoute has a full disk, so an upload that is spooled is refused.
func withAtomicRoute() options {
	return options{
		routes: []route.Route{{Name: "blob", Path: "/plan", Kind: route.Mutation, Safety: effect.Idempotent, Atomic: true}},
		free:   func(*os.File) (int64, error) { return 0, nil },
	}
}

// uploadProvider reads uploads, and responds to a whole one with 201.
type uploadProvider struct {
	*upstream
	begun chan struct{} // it has the first bytes of a body
	ended chan receivedUpload
}

type receivedUpload struct {
	size int64
	err  error
}

func startUploadProvider(t *testing.T) *uploadProvider {
	p := &uploadProvider{begun: make(chan struct{}, 8), ended: make(chan receivedUpload, 8)}
	p.upstream = startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		first, _ := io.CopyN(io.Discard, r.Body, 1)
		p.begun <- struct{}{}
		rest, err := io.Copy(io.Discard, r.Body)
		p.ended <- receivedUpload{first + rest, err}
		if err == nil {
			fmt.Fprint(c, "HTTP/1.1 201 Created\r\nConnection: close\r\nContent-Length: 0\r\n\r\n")
		}
	})
	return p
}

// pendingUpload is a request whose body the test writes.
type pendingUpload struct {
	t        *testing.T
	body     *io.PipeWriter
	response chan *http.Response // nil after an error
}

func (u pendingUpload) sendHalf() { u.body.Write(make([]byte, halfUpload)) }

func (u pendingUpload) awaitResponse() *http.Response {
	resp := <-u.response
	require.NotNil(u.t, resp)
	u.t.Cleanup(func() { resp.Body.Close() })
	return resp
}

// beginUpload returns when the provider has the first bytes, and the client has sent only the first half.
func beginUpload(t *testing.T, client http.RoundTripper, url string, up *uploadProvider) pendingUpload {
	from, to := io.Pipe()
	t.Cleanup(func() { to.Close() })
	req, err := http.NewRequestWithContext(t.Context(), "PUT", url, from)
	require.NoError(t, err)
	req.ContentLength = wholeUpload
	u := pendingUpload{t: t, body: to, response: make(chan *http.Response, 1)}
	go func() {
		resp, _ := client.RoundTrip(req)
		u.response <- resp
	}()
	u.sendHalf()
	select {
	case <-up.begun:
	case resp := <-u.response:
		require.FailNow(t, "the upload was not streamed", "%v", resp)
	}
	return u
}

// forEachCaller begins an upload in each way in which a client can reach the proxy.
func forEachCaller(t *testing.T, test func(*testing.T, *bench, *uploadProvider, pendingUpload)) {
	t.Parallel()
	for _, way := range []string{"HTTP/1.1", "HTTP/2", "intercepted HTTP/1.1", "intercepted HTTP/2"} {
		t.Run(way, func(t *testing.T) {
			t.Parallel()
			up := startUploadProvider(t)
			b := setup(t, up.addr, withAtomicRoute())
			client, url := &http.Transport{}, b.proxyURL("/plan")
			if strings.HasPrefix(way, "intercepted") {
				address, err := net.ResolveTCPAddr("tcp", up.addr)
				require.NoError(t, err)
				api := b.connectIntercepted(address)
				client, url = api.conn, api.url+"/plan"
			}
			isHTTP2 := strings.HasSuffix(way, "HTTP/2")
			client.Protocols = &http.Protocols{}
			client.Protocols.SetHTTP1(!isHTTP2)
			client.Protocols.SetHTTP2(isHTTP2)
			client.Protocols.SetUnencryptedHTTP2(isHTTP2)
			t.Cleanup(client.CloseIdleConnections)
			test(t, b, up, beginUpload(t, client, url, up))
		})
	}
}

func requireWholeUpload(t *testing.T, b *bench, up *uploadProvider, u pendingUpload) *http.Response {
	u.sendHalf()
	u.body.Close()
	resp := u.awaitResponse()
	require.Equal(t, http.StatusCreated, resp.StatusCode)
	require.Equal(t, receivedUpload{size: wholeUpload}, <-up.ended)
	require.Equal(t, []effect.State{effect.Succeeded}, b.listStates())
	return resp
}

// requireAbandonedUpload demands that the provider got nothing of the second half, and that the effect has failed.
func requireAbandonedUpload(t *testing.T, b *bench, up *uploadProvider) {
	got := <-up.ended
	require.Error(t, got.err)
	require.LessOrEqual(t, got.size, int64(halfUpload))
	<-b.gate.Idle(b.hold.Term.Key)
	require.Equal(t, []effect.State{effect.Failed}, b.listStates())
}

func TestUpload_ReachesTheProviderWhileItArrives(t *testing.T) {
	forEachCaller(t, func(t *testing.T, b *bench, up *uploadProvider, u pendingUpload) {
		require.False(t, requireWholeUpload(t, b, up, u).Close)
	})
}

func TestUpload_SendsNothingWhileItsHoldIsUncertain(t *testing.T) {
	forEachCaller(t, func(t *testing.T, b *bench, up *uploadProvider, u pendingUpload) {
		b.publishHold(func(x *ownership.Term) { x.State = ownership.Uncertain })
		go func() {
			u.sendHalf()
			u.body.Close()
		}()
		select {
		case <-b.gateWaits:
		case got := <-up.ended:
			require.FailNow(t, "the upload did not wait", "%v", got)
		}
		b.loseHold(ownership.Revoked)
		requireAbandonedUpload(t, b, up)
	})
}

// The check in each write stops it, although the cut is still to come.
func TestUpload_SendsNothingAfterALoss(t *testing.T) {
	forEachCaller(t, func(t *testing.T, b *bench, up *uploadProvider, u pendingUpload) {
		b.publishHold(markLost)
		go u.sendHalf()
		requireAbandonedUpload(t, b, up)
		require.NotContains(t, b.journal.List(journal.Filter{})[0].Reason, "nothing was sent")
	})
}

func TestUpload_IsIncompleteInTheJournalUntilItsLastByte(t *testing.T) {
	t.Parallel()
	begun, whole := make(chan struct{}, 1), make(chan struct{})
	up := &uploadProvider{begun: begun}
	up.upstream = startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		begun <- struct{}{}
		io.Copy(io.Discard, r.Body)
		close(whole)
		<-t.Context().Done()
	})
	b := setup(t, up.addr, withAtomicRoute())
	u := beginUpload(t, &http.Transport{}, b.proxyURL("/plan"), up)
	require.True(t, b.journal.List(journal.Filter{})[0].Incomplete)

	u.sendHalf()
	u.body.Close()
	<-whole
	e := b.journal.List(journal.Filter{})[0]
	require.True(t, e.Open())
	require.False(t, e.Incomplete)
}

func TestUpload_IsCutWhileItsClientIsSilent(t *testing.T) {
	forEachCaller(t, func(t *testing.T, b *bench, up *uploadProvider, u pendingUpload) {
		b.loseHold(ownership.Revoked)
		require.Equal(t, http.StatusPreconditionFailed, u.awaitResponse().StatusCode)
		requireAbandonedUpload(t, b, up)
	})
}

func TestUpload_FailsAtTheHardDeadlineWhereASuccessorCanStart(t *testing.T) {
	forEachCaller(t, func(t *testing.T, b *bench, up *uploadProvider, u pendingUpload) {
		b.giveGrace(lease.FreeAfter)
		b.suspendHold()
		require.Equal(t, "provider-unreachable", u.awaitResponse().Header.Get(proxy.HeaderRefusal))
		requireAbandonedUpload(t, b, up)
	})
}

func TestUpload_FailsIfItsClientBreaksOff(t *testing.T) {
	forEachCaller(t, func(t *testing.T, b *bench, up *uploadProvider, u pendingUpload) {
		u.body.CloseWithError(io.ErrClosedPipe)
		requireAbandonedUpload(t, b, up)
		require.Contains(t, b.awaitOutcome().Reason, "the client did not send its whole body")
	})
}

// sendUploadHead sends no byte of the body.
func (b *bench) sendUploadHead(size int, header string) caller {
	conn, err := net.Dial("tcp", b.addr)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { conn.Close() })
	fmt.Fprintf(conn, "PUT %s HTTP/1.1\r\nHost: %s\r\n%sContent-Length: %d\r\n\r\n", b.proxyPath("/plan"), b.addr, header, size)
	return caller{conn, b.t}
}

func TestUpload_EndsAtTheCallLimitIfItsClientIsSilent(t *testing.T) {
	t.Parallel()
	o := withAtomicRoute()
	o.limit = 500 * time.Millisecond
	b := setup(t, startUploadProvider(t).addr, o)
	c := b.sendUploadHead(wholeUpload, "")
	require.Equal(t, "provider-unreachable", c.readResponse().Header.Get(proxy.HeaderRefusal))
	require.Equal(t, []effect.State{effect.Failed}, b.listStates())
}

func TestUpload_LearnsThatItsProviderIsUnreachable(t *testing.T) {
	t.Parallel()
	const size = 64 << 20 // more than the kernel buffers
	o := withAtomicRoute()
	o.dial = func(context.Context, string, string) (net.Conn, error) { return nil, os.ErrDeadlineExceeded }
	b := setup(t, startUploadProvider(t).addr, o)
	for _, sentBeforeReading := range []int{0, size} {
		c := b.sendUploadHead(size, "")
		_, err := c.Write(make([]byte, sentBeforeReading))
		require.NoError(t, err)
		require.Equal(t, "provider-unreachable", c.readResponse().Header.Get(proxy.HeaderRefusal))
	}
}

func TestUpload_GetsAnEarlyResponse(t *testing.T) {
	t.Parallel()
	const size = 64 << 20 // more than the kernel buffers
	for _, status := range []int{http.StatusUnauthorized, http.StatusServiceUnavailable} {
		for _, sentBeforeReading := range []int{0, size} {
			up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
				http.ReadRequest(bufio.NewReader(c))
				fmt.Fprintf(c, "HTTP/1.1 %d No\r\nContent-Length: 2\r\n\r\nno", status)
			})
			b := setup(t, up.addr, withAtomicRoute())
			c := b.sendUploadHead(size, "")
			_, err := c.Write(make([]byte, sentBeforeReading))
			require.NoError(t, err)
			resp := c.readResponse()
			require.Equal(t, status, resp.StatusCode)
			text, err := io.ReadAll(resp.Body)
			require.NoError(t, err)
			require.Equal(t, "no", string(text))
			<-b.gate.Idle(b.hold.Term.Key)
			require.Equal(t, []effect.State{effect.Failed}, b.listStates())
		}
	}
}

func TestUpload_GetsAnEarlyRejectionWithoutALength(t *testing.T) {
	t.Parallel()
	const size = 64 << 20 // more than the kernel buffers
	for name, rest := range map[string]string{
		"chunked":         "Transfer-Encoding: chunked\r\n\r\n2\r\nno\r\n0\r\n\r\n",
		"ends at a close": "Connection: close\r\n\r\nno",
	} {
		for _, sentBeforeReading := range []int{0, size} {
			up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
				http.ReadRequest(bufio.NewReader(c))
				fmt.Fprint(c, "HTTP/1.1 403 No\r\n"+rest)
				c.CloseWrite()
				<-t.Context().Done()
			})
			b := setup(t, up.addr, withAtomicRoute())
			c := b.sendUploadHead(size, "")
			_, err := c.Write(make([]byte, sentBeforeReading))
			require.NoError(t, err, name)
			resp := c.readResponse()
			require.Equal(t, http.StatusForbidden, resp.StatusCode, name)
			text, err := io.ReadAll(resp.Body)
			require.NoError(t, err, name)
			require.Equal(t, "no", string(text), name)
		}
	}
}

func TestUpload_Gets100ContinueOnlyFromAnOpenGate(t *testing.T) {
	t.Parallel()
	const expect = "Expect: 100-continue\r\n"
	up := startUploadProvider(t)
	b := setup(t, up.addr, withAtomicRoute())
	c := b.sendUploadHead(wholeUpload, expect)
	require.Equal(t, http.StatusContinue, c.readResponse().StatusCode)
	c.Write(make([]byte, wholeUpload))
	require.Equal(t, http.StatusCreated, c.readResponse().StatusCode)
	b.loseHold(ownership.Revoked)
	require.Equal(t, http.StatusPreconditionFailed, b.sendUploadHead(wholeUpload, expect).readResponse().StatusCode)
	require.EqualValues(t, 1, up.conns.Load())
}

func TestUpload_ThatArrivedWholeIsSettledOnlyByTheSameBody(t *testing.T) {
	t.Parallel()
	up := startTCPProvider(t, func(n int64, c *net.TCPConn) {
		defer c.Close()
		r, err := http.ReadRequest(bufio.NewReader(c))
		if err != nil {
			return
		}
		io.Copy(io.Discard, r.Body)
		if n > 1 {
			fmt.Fprint(c, "HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n")
		}
	})
	b := setup(t, up.addr, withAtomicRoute())
	for _, step := range []struct {
		letter  string
		unknown int
	}{{"a", 1}, {"b", 1}, {"a", 0}} {
		b.sendRequest("PUT", "/plan", strings.Repeat(step.letter, wholeUpload))
		_, unknown := b.journal.Counts("L1")
		require.Equal(t, step.unknown, unknown)
	}
}

package proxy_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// TestFC65_AtTheLossEveryConnectionOfTheHoldIsClosed: the one that is idle in
// the pool, the one with a long upload that the provider does not read, and the
// one that waits for a response.
//
// Field case FC-65: A change of policy did not cut open connections (https://github.com/istio/istio/issues/5815).
// Here: At a loss, tunnels, streams and idle connections are closed by the hard deadline.
func TestFC65_AtTheLossEveryConnectionOfTheHoldIsClosed(t *testing.T) {
	t.Parallel()
	const upload = 32 << 20
	began := make(chan string, 3)
	ended := make(chan string, 3)
	cut := make(chan struct{})
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		in := bufio.NewReader(c)
		r, err := http.ReadRequest(in)
		if err != nil {
			return
		}
		began <- r.URL.Path
		if r.URL.Path == "/idle" {
			io.Copy(io.Discard, r.Body)
			fmt.Fprint(c, "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
		}
		if r.URL.Path == "/upload" {
			<-cut // it reads nothing before
		}
		n, _ := io.Copy(io.Discard, in) // until it is closed
		if n < upload {
			ended <- r.URL.Path
		}
	})
	b := setup(t, up.addr, options{routes: []route.Route{{Name: "idle", Methods: []string{"PUT"}, Path: "/idle", Kind: route.Mutation, Safety: effect.Idempotent}}})
	for _, c := range []struct {
		path string
		body io.Reader
	}{{"/upload", strings.NewReader(strings.Repeat("x", upload))}, {"/mute", strings.NewReader("plan")}} {
		req, err := http.NewRequestWithContext(t.Context(), "PUT", b.proxyURL(c.path), c.body)
		require.NoError(t, err)
		go func() {
			if resp, err := b.client.Do(req); err == nil {
				resp.Body.Close()
			}
		}()
	}
	for range 2 {
		<-began
	}
	resp, _ := b.sendRequest("PUT", "/idle", "plan")
	require.Equal(t, 200, resp.StatusCode)
	require.Empty(t, ended)
	b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Expired })
	b.gate.Cut(b.hold.Term.Key)
	close(cut)
	var closed []string
	for range 3 {
		select {
		case path := <-ended:
			closed = append(closed, path)
		case <-time.After(patience):
			require.FailNow(t, "a connection outlived the hold", "closed: %v", closed)
		}
	}
	require.ElementsMatch(t, []string{"/idle", "/upload", "/mute"}, closed)
	<-b.gate.Idle(b.hold.Term.Key)
}

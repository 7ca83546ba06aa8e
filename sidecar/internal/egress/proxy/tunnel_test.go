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
	"golang.org/x/net/websocket"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func optionsWithTunnelRoute() options {
	return options{routes: []route.Route{{Name: "exec", Path: "/exec/**", Kind: route.Mutation, Upgrade: true}}}
}

// startExecProvider starts a provider that behaves like docker exec. It responds to each line, and reports
// its count when its input has ended.
func startExecProvider(t testing.TB) (up *recorder, gone chan error) {
	t.Helper()
	gone = make(chan error, 1)
	up = startRecorder(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Upgrade") != "tcp" || r.Header.Get("Connection") != "Upgrade" {
			http.Error(w, "no terminal", http.StatusConflict)
			return
		}
		conn, in, err := w.(http.Hijacker).Hijack()
		if err != nil {
			t.Error(err)
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nFencing-Token: 1\r\n\r\n")
		lines := 0
		for {
			line, err := in.ReadString('\n')
			if err != nil {
				fmt.Fprintf(conn, "%d lines\n", lines)
				gone <- err
				return
			}
			lines++
			fmt.Fprint(conn, "> "+line)
		}
	})
	return up, gone
}

// openTunnel opens a tunnel, and sends its first line with the request.
func (b *bench) openTunnel() (*net.TCPConn, *bufio.Reader) {
	b.t.Helper()
	conn, err := net.Dial("tcp", b.addr)
	require.NoError(b.t, err)
	b.t.Cleanup(func() { conn.Close() })
	require.NoError(b.t, conn.SetDeadline(time.Now().Add(20*time.Second)))
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 2\r\n\r\n{}first\n", b.proxyPath("/exec/1/start"), b.addr)
	in := bufio.NewReader(conn)
	resp, err := http.ReadResponse(in, nil)
	require.NoError(b.t, err)
	require.Equal(b.t, http.StatusSwitchingProtocols, resp.StatusCode)
	require.Equal(b.t, "tcp", resp.Header.Get("Upgrade"))
	require.Empty(b.t, resp.Header.Get("Fencing-Token"))
	line, err := in.ReadString('\n')
	require.NoError(b.t, err)
	require.Equal(b.t, "> first\n", line)
	return conn.(*net.TCPConn), in
}

// TestTrap14_ATunnelIsOneEffectWithTwoHalves: what was sent before the response
// arrives, and each half ends by itself.
//
// Proxy trap 14: Upgraded connections. After 101 Switching Protocols nobody sees what goes through the connection. A
// route must allow it (upgrade: true). On other routes the proxy drops Upgrade and forwards the request, because some
// clients offer an upgrade with every read. An upgraded connection counts as one effect, which lasts until both
// directions have ended. Both are cut when the hold is lost.
//
// Promise: A tunnel, such as kubectl exec, counts as one write and ends within a second of the loss.
// Limit: Nobody sees what goes through it.
func TestTrap14_ATunnelIsOneEffectWithTwoHalves(t *testing.T) {
	t.Parallel()
	up, _ := startExecProvider(t)
	b := setup(t, up.addr, optionsWithTunnelRoute())
	conn, in := b.openTunnel()
	require.Equal(t, []string{"42"}, (<-up.got).header["Fencing-Token"])
	open := b.journal.List(filterForAllEffects())
	require.Len(t, open, 1)
	require.Equal(t, effect.Started, open[0].State, "it is one for as long as the tunnel lasts")
	fmt.Fprint(conn, "second\n")
	require.NoError(t, conn.CloseWrite())
	rest, err := io.ReadAll(in)
	require.NoError(t, err)
	require.Equal(t, "> second\n2 lines\n", string(rest))
	require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
	<-b.gate.Idle(b.hold.Term.Key)
}

// TestTrap14_ALossCutsATunnel, an idle one too, within a second.
func TestTrap14_ALossCutsATunnel(t *testing.T) {
	t.Parallel()
	up, gone := startExecProvider(t)
	b := setup(t, up.addr, optionsWithTunnelRoute())
	_, in := b.openTunnel()
	elapsed := sidecartest.StartStopwatch(t)
	b.publishHold(func(x *ownership.Term) { x.State, x.Reason = ownership.Lost, ownership.Revoked })
	b.gate.Cut(b.hold.Term.Key)
	_, err := in.ReadByte()
	require.Error(t, err)
	require.NotErrorIs(t, err, io.EOF, "a cut is no end in order")
	require.Error(t, <-gone)
	require.Less(t, elapsed(), time.Second)
	<-b.gate.Idle(b.hold.Term.Key)
	require.Equal(t, effect.Unknown, b.awaitOutcome().State)
}

// TestAReleaseEndsATunnelInOrder: nobody has to close it before.
func TestAReleaseEndsATunnelInOrder(t *testing.T) {
	t.Parallel()
	up, gone := startExecProvider(t)
	o := optionsWithTunnelRoute()
	o.clock = sidecartest.PatientClock()
	b := setup(t, up.addr, o)
	_, in := b.openTunnel()
	b.publishHold(func(x *ownership.Term) { x.State = ownership.Releasing })
	b.gate.HangUp(b.hold.Term.Key)
	rest, err := io.ReadAll(in)
	require.NoError(t, err)
	require.Equal(t, "1 lines\n", string(rest))
	require.ErrorIs(t, <-gone, io.EOF)
	<-b.gate.Idle(b.hold.Term.Key)
	require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
}

func TestATunnelIsForRoutesThatAllowIt(t *testing.T) {
	t.Parallel()
	up, _ := startExecProvider(t)
	b := setup(t, up.addr, optionsWithTunnelRoute())
	resp, text := b.sendRequest("GET", "/exec/1/start", "", "Connection", "Upgrade", "Upgrade", "websocket", "Origin", "https://evil.example.com")
	b.requireRefusal(resp, text, "route-denied")
	up.requireNoRequest(t)
	resp, text = b.sendRequest("POST", "/exec/1/start", "", "Connection", "Upgrade", "Upgrade", "other")
	require.Equal(t, http.StatusConflict, resp.StatusCode, "a provider may say no")
	require.Equal(t, "no terminal\n", text)
	require.Equal(t, effect.Failed, b.awaitOutcome().State)
	resp, _ = b.sendRequest("POST", "/other", "", "Connection", "Upgrade, HTTP2-Settings", "Upgrade", "h2c", "HTTP2-Settings", "AAMAAABk")
	require.Equal(t, http.StatusConflict, resp.StatusCode, "an offer that some clients always make is passed over")
	resp, _ = b.sendRequest("POST", "/other", "", "Connection", "Upgrade", "Upgrade", "tcp")
	require.Equal(t, http.StatusConflict, resp.StatusCode, "on another route the provider does not see the offer")
	_, err := route.Compile([]route.Route{{Name: "watch", Path: "/", Kind: route.Read, Upgrade: true}})
	require.ErrorContains(t, err, `routes[0].upgrade with kind "read": must be a mutation`)
}

func TestAnUpgradeToNothingIsUnknown(t *testing.T) {
	t.Parallel()
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		defer c.Close()
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
		}
	})
	b := setup(t, up.addr, optionsWithTunnelRoute())
	resp, text := b.sendRequest("POST", "/exec/1/start", "", "Connection", "Upgrade", "Upgrade", "tcp")
	b.requireRefusal(resp, text, "outcome-unknown")
	require.Equal(t, effect.Unknown, b.awaitOutcome().State)
}

// TestFC62_ATunnelThatEndsWithoutAnAnswerIsUnknown: so ends one whose provider
// crashed. Its caller has asked, and has not left.
func TestFC62_ATunnelThatEndsWithoutAnAnswerIsUnknown(t *testing.T) {
	t.Parallel()
	for answer, want := range map[string]effect.State{"": effect.Unknown, "done\n": effect.Succeeded} {
		up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
			defer c.Close()
			in := bufio.NewReader(c)
			if _, err := http.ReadRequest(in); err != nil {
				return
			}
			fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
			if _, err := in.ReadString('\n'); err == nil {
				fmt.Fprint(c, answer)
			}
		})
		b := setup(t, up.addr, optionsWithTunnelRoute())
		conn, err := net.Dial("tcp", b.addr)
		require.NoError(t, err)
		defer conn.Close()
		fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: %s\r\nConnection: Upgrade\r\nUpgrade: tcp\r\nContent-Length: 0\r\n\r\ndrop\n", b.proxyPath("/exec/1"), b.addr)
		got, err := io.ReadAll(conn)
		require.NoError(t, err)
		require.True(t, strings.HasSuffix(string(got), "\r\n\r\n"+answer), "%q", got)
		require.NoError(t, conn.Close())
		require.Equal(t, want, b.awaitOutcome().State)
	}
}

// TestI7_TheRepeatOfATunnelIsNone: its response must not say that it is one.
func TestI7_TheRepeatOfATunnelIsNone(t *testing.T) {
	t.Parallel()
	up := startTCPProvider(t, func(_ int64, c *net.TCPConn) {
		defer c.Close()
		if _, err := http.ReadRequest(bufio.NewReader(c)); err == nil {
			fmt.Fprint(c, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n")
		}
	})
	b := setup(t, up.addr, optionsWithTunnelRoute())
	headers := []string{"Connection", "Upgrade", "Upgrade", "tcp", "Idempotency-Key", "drop-1"}
	resp, _ := b.sendRequest("POST", "/exec/1", "", headers...)
	require.Equal(t, http.StatusSwitchingProtocols, resp.StatusCode)
	require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
	resp, _ = b.sendRequest("POST", "/exec/1", "", headers...)
	require.Equal(t, http.StatusOK, resp.StatusCode)
	require.Equal(t, "true", resp.Header.Get("Idempotent-Replayed"))
}

// TestAWebsocketPasses with a real client and server, which compares the origin
// with its own host.
func TestAWebsocketPasses(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	srv := &http.Server{Handler: websocket.Server{
		Handler: func(ws *websocket.Conn) { io.Copy(ws, ws) },
		Handshake: func(_ *websocket.Config, r *http.Request) error {
			if r.Header.Get("Origin") != "http://"+r.Host {
				return fmt.Errorf("origin %q", r.Header.Get("Origin"))
			}
			return nil
		},
	}}
	go srv.Serve(l)
	defer srv.Close()
	b := setup(t, l.Addr().String(), optionsWithTunnelRoute())
	for address, network := range map[string]string{b.addr + b.proxyPath("/exec/1"): "tcp", b.listenOnHoldAddress() + "/exec/1": "tcp", "docker/exec/1": "unix"} {
		host, _, _ := strings.Cut(address, "/")
		to := host
		if network == "unix" {
			to = b.listenForHold(true)
		}
		conn, err := net.Dial(network, to)
		require.NoError(t, err)
		config, err := websocket.NewConfig("ws://"+address, "http://"+host)
		require.NoError(t, err)
		ws, err := websocket.NewClient(config, conn)
		require.NoError(t, err)
		require.NoError(t, websocket.Message.Send(ws, "ping"))
		var got string
		require.NoError(t, websocket.Message.Receive(ws, &got))
		require.Equal(t, "ping", got)
		require.NoError(t, ws.Close())
	}
	require.Equal(t, effect.Succeeded, b.awaitOutcome().State)
}

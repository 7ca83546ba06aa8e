package proxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"net/textproto"
	"net/url"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// upgrades reports whether a request asks for another protocol on its connection,
// as docker exec and websockets do. The offer of HTTP/2 that some clients make with
// every request is one that a server may pass over.
func upgrades(r *http.Request) bool {
	to := r.Header.Get("Upgrade")
	return to != "" && !strings.EqualFold(to, "h2c") && r.ProtoMajor == 1
}

// ask adds to a request what made it one for a tunnel. Websocket servers compare
// Origin with the host that they know themselves by.
func (s *send) ask(out, in *http.Request) {
	out.Header["Connection"], out.Header["Upgrade"] = []string{"Upgrade"}, in.Header["Upgrade"]
	if o, err := url.Parse(in.Header.Get("Origin")); err == nil && o.Host == in.Host && s.call.named == "" {
		to := s.call.upstream.provider.URL
		out.Header.Set("Origin", to.Scheme+"://"+to.Host)
	}
}

// tunnel requests a tunnel and carries it to its end. The proxy cannot read a tunnel, so all of it is
// one effect. If the provider sends an ordinary answer instead, that is forwarded.
func (s *send) tunnel(w http.ResponseWriter, req *http.Request) effect.Attempt {
	a := s.try(req)
	if a.Status != http.StatusSwitchingProtocols {
		return a
	}
	provider, whole := s.resp.Body.(egress.Duplex)
	resp := s.resp
	s.resp = nil
	defer resp.Body.Close()
	if !whole { // the status without the headers that belong to it
		return effect.Attempt{Sent: effect.Partly, Cause: "the provider did not say what protocol it speaks now"}
	}
	s.begun = true
	s.lasts()
	s.conn.at(carried)
	caller, err := s.hijack(w, resp)
	if err != nil {
		s.conn.cut()
		return effect.Attempt{Sent: effect.Partly, Cause: "the caller's connection cannot become a tunnel: " + egress.Cause(err)}
	}
	defer caller.Close()
	ctx, ended := context.WithCancel(req.Context())
	defer ended()
	cut := func() {
		ended()
		s.conn.cut()
		egress.SetLinger(caller.halves, 0)
		caller.Close()
	}
	defer s.p.cfg.Gate.OnCut(s.life.Permit.Key(), cut)()
	defer context.AfterFunc(req.Context(), cut)()
	defer s.p.cfg.Gate.OnRelease(s.life.Permit.Key(), func() { egress.HangUp(ctx, s.p.cfg.Clock, caller, cut) })()
	watched := watchClosing(provider, resp.Header.Get("Upgrade"))
	_, err = egress.CopyDuplex(ctx, s.p.cfg.Clock, caller, watched, s.life.Permit, cut)
	err = egress.WaitDelivered(ctx, s.p.cfg.Clock, s.conn.raw, watched.broken(err))
	if err = watched.verdict(err); err != nil {
		return effect.Attempt{Sent: effect.Partly, Cause: egress.Cause(err)}
	}
	a.Done = true
	return a
}

// callerConn is a caller's connection with what was read of it already: clients
// may send before they have the answer.
type callerConn struct {
	halves
	read *bufio.Reader
}

// halves is what TCP and unix sockets have in common.
type halves interface {
	net.Conn
	CloseRead() error
	CloseWrite() error
}

// Read implements io.Reader.
func (c callerConn) Read(b []byte) (int, error) { return c.read.Read(b) }

// CloseWrite ends the caller's connection in order, after the provider has. Until then the
// connection can only be reset, also by the kernel after this process was killed, because an orderly
// end would look like an answer.
func (c callerConn) CloseWrite() error {
	egress.SetLinger(c.halves, -1)
	return c.halves.CloseWrite()
}

// hijack takes over the connection of the caller, and answers that it has become a tunnel.
func (s *send) hijack(w http.ResponseWriter, resp *http.Response) (callerConn, error) {
	conn, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return callerConn{}, err
	}
	if r, ok := conn.(rooted); ok {
		conn = r.Conn
	}
	if t, ok := conn.(*tls.Conn); ok {
		if socket, ok := t.NetConn().(halves); ok {
			conn = secured{Conn: t, socket: socket}
		}
	}
	raw, ok := conn.(halves)
	if !ok {
		conn.Close()
		return callerConn{}, errors.New("its halves do not end by themselves")
	}
	egress.SetLinger(raw, 0)
	head := incoming(resp.Header.Clone())
	head["Connection"], head["Upgrade"] = []string{"Upgrade"}, resp.Header[textproto.CanonicalMIMEHeaderKey("Upgrade")]
	head.Set(HeaderEffect, s.life.Effect.ID)
	var text strings.Builder
	text.WriteString("HTTP/1.1 101 Switching Protocols\r\n")
	_ = head.Write(&text) // a builder takes everything
	text.WriteString("\r\n")
	_, _ = io.WriteString(raw, text.String()) // a caller that has disconnected ends its half
	return callerConn{halves: raw, read: buffered.Reader}, nil
}

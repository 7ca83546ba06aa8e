package leader

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/text/safetext"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// handleProviderRequest serves proxy_listen: base URLs of the form /<provider>/..., and CONNECT.
func (s *Server) handleProviderRequest(w http.ResponseWriter, r *http.Request) {
	if r.Method == http.MethodConnect {
		s.handleConnect(w, r)
		return
	}
	name, _, _ := strings.Cut(strings.TrimPrefix(r.URL.EscapedPath(), "/"), "/")
	s.sendToProvider(w, r, proxy.FixedTarget{Scope: s.election.scope, Provider: name, Prefix: "/" + name})
}

func (s *Server) handleInterceptedRequest(w http.ResponseWriter, r *http.Request) {
	s.sendToProvider(w, r, proxy.FixedTarget{Scope: s.election.scope, Provider: callerOf(r).intercepted, Intercepted: true})
}

func (s *Server) sendToProvider(w http.ResponseWriter, r *http.Request, to proxy.FixedTarget) {
	switch call := s.cfg.Proxy.RouteFixed(w, r, to); {
	case call == nil:
	case call.NeedsHold():
		s.sendAsLeader(w, call)
	default:
		call.SendUnfenced(w)
	}
}

// handleConnect lets everybody connect to an intercepted provider, whose requests are checked one by
// one. The sidecar cannot read any other connection, so that needs the leader's hold.
func (s *Server) handleConnect(w http.ResponseWriter, r *http.Request) {
	to, refused := s.cfg.Forwarder.FindConnectTarget(s.election.scope, r.RequestURI)
	if refused != nil {
		s.rejectConnect(w, refused)
		return
	}
	var key ownership.Key
	if !to.Intercepted {
		key, refused = s.election.findCallerHold(w, callerOf(r))
	}
	if refused != nil {
		s.cfg.Forwarder.RecordConnectRefusal(to, refused)
		writeConnectRefusal(w, refused)
		return
	}
	_, buffered, err := http.NewResponseController(w).Hijack()
	if err != nil {
		s.rejectConnect(w, &gate.Refusal{Code: gate.CodeBadRequest, Detail: "CONNECT: " + err.Error()})
		return
	}
	conn := callerOf(r).conn
	if !to.Intercepted {
		s.cfg.Forwarder.ServeConnect(to, key, conn, buffered.Reader)
		return
	}
	_, _ = io.WriteString(conn, "HTTP/1.1 200 Connection established\r\n\r\n") // the handshake fails if the caller is gone
	inner := interceptedConn{TCPConn: conn, read: buffered.Reader, provider: to.Provider, openedUnder: callerOf(r).openedUnder}
	s.intercepted.Put(tls.Server(inner, s.cfg.Interception.TLS(to.Host)))
}

// rejectConnect logs the reason, because most clients show only the status.
func (s *Server) rejectConnect(w http.ResponseWriter, why *gate.Refusal) {
	s.cfg.Log.Warn("connection refused", zap.Stringer("scope", s.election.scope), zap.String("code", string(why.Code)), zap.String("detail", why.Detail))
	writeConnectRefusal(w, why)
}

func writeConnectRefusal(w http.ResponseWriter, why *gate.Refusal) {
	w.Header().Set(proxy.HeaderRefusal, string(why.Code))
	w.Header().Set("Connection", "close")
	http.Error(w, safetext.Visible(why.Detail), why.Code.Status())
}

// interceptedConn is a connection after its CONNECT request.
type interceptedConn struct {
	*net.TCPConn
	read        *bufio.Reader
	provider    string
	openedUnder *leadership // see caller
}

func (c interceptedConn) Read(b []byte) (int, error) { return c.read.Read(b) }

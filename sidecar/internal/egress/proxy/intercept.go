package proxy

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// connBinding is the hold and the provider of a connection to a dedicated address of a hold. The
// paths of its requests name neither.
type connBinding struct {
	key         ownership.Key
	provider    string
	table       *Table // of an intercepted connection
	intercepted bool   // the proxy responds in the provider's name, and terminates its TLS
	socket      bool   // a unix socket: no browser reaches it, and Host means nothing
}

type bindingKey struct{}

// boundConn is a connection to a dedicated address of a hold.
type boundConn struct {
	net.Conn
	binding connBinding
	reads   *callerTransport
}

func newBoundConn(c net.Conn, binding connBinding) boundConn {
	return boundConn{Conn: c, binding: binding, reads: &callerTransport{}}
}

func (c boundConn) Close() error {
	defer c.reads.markCallerGone()
	return c.Conn.Close()
}

// handOver blocks until the server has the connection, or has stopped.
func (p *Proxy) handOver(c boundConn) {
	p.watchConn(c, c.binding.key)
	if !p.handedOver.Put(c) {
		p.unwatchConn(c)
	}
}

// ConnHandler returns a function that serves a connection whose requests are all for one provider,
// under one hold. The caller's user must be checked before.
func (p *Proxy) ConnHandler(provider string) func(ownership.Key, net.Conn) {
	return func(key ownership.Key, c net.Conn) {
		_, socket := c.(*net.UnixConn)
		p.handOver(newBoundConn(c, connBinding{key: key, provider: provider, socket: socket}))
	}
}

// InterceptHandler is ConnHandler with TLS interception. The client must trust the certificates of config.
func (p *Proxy) InterceptHandler(provider string, config *tls.Config) func(ownership.Key, net.Conn) {
	return func(key ownership.Key, c net.Conn) {
		binding := connBinding{key: key, provider: provider, table: p.findTable(key), intercepted: true}
		p.handOver(newBoundConn(tls.Server(c, config), binding))
	}
}

// PlainHostHandler is InterceptHandler for a provider without TLS: its requests name the provider's own host.
func (p *Proxy) PlainHostHandler(provider string) func(ownership.Key, net.Conn) {
	return func(key ownership.Key, c net.Conn) {
		p.handOver(newBoundConn(c, connBinding{key: key, provider: provider, table: p.findTable(key), intercepted: true}))
	}
}

// interceptedConn returns the binding of the request's connection, and whether its TLS is
// intercepted.
func interceptedConn(r *http.Request) (connBinding, bool) {
	binding, _ := r.Context().Value(bindingKey{}).(connBinding)
	return binding, binding.intercepted
}

type userKey struct{}

// uidLookup asks the kernel for the user of a connection once, with its first request.
type uidLookup func() (uid uint32, err error)

// newConnContext is the http.Server's ConnContext.
func (p *Proxy) newConnContext(ctx context.Context, c net.Conn) context.Context {
	ctx = p.withWatchedConn(WithCallerSocket(ctx, c), c)
	if r, ok := c.(boundConn); ok {
		return context.WithValue(ctx, bindingKey{}, r.binding)
	}
	lookUpUID := uidLookup(sync.OnceValues(func() (uint32, error) { return egress.CallerUID(c) }))
	return context.WithValue(ctx, userKey{}, lookUpUID)
}

// isFromHoldUser reports whether a request comes from the user of the hold, or from root. Others can read
// the key where a program has its URL among its arguments. Connections to dedicated addresses of
// the hold were checked before.
func (p *Proxy) isFromHoldUser(r *http.Request, key ownership.Key) bool {
	hold, noHold := p.cfg.Gate.AdmitRead(key)
	if noHold != nil {
		if ended := p.cfg.Gate.CheckEnded(key); ended != nil { // its refusal names scope and holder
			hold, noHold = ended.Term, nil
		}
	}
	lookUpUID, needsCheck := r.Context().Value(userKey{}).(uidLookup)
	if noHold != nil || !needsCheck {
		return true
	}
	uid, err := lookUpUID()
	if err == nil && egress.IsHolderOrRoot(uid, hold.UID) {
		return true
	}
	log := p.cfg.Log.With(zap.Stringer("scope", hold.Scope), zap.String("node", p.cfg.Node), zap.Stringer("epoch", hold.Epoch))
	if err != nil {
		p.failIfCallerUnknown(r, key)
		log.Info("a request was rejected, because its user was not found; its client may have timed out", zap.Error(err))
		return false
	}
	log.Warn("the caller is another user than the holder", zap.Uint32("uid", uid))
	return false
}

// parseTarget finds hold key, provider and path of a request, from its connection or its path. base
// is the prefix of the provider's own paths.
func parseTarget(r *http.Request) (secret, provider, base, path string, ok bool) {
	if binding, bound := r.Context().Value(bindingKey{}).(connBinding); bound {
		return binding.key.Secret(), binding.provider, "", r.URL.EscapedPath(), true
	}
	secret, provider, path, ok = splitHoldPath(r.URL.EscapedPath())
	base = strings.TrimSuffix(r.URL.EscapedPath(), path)
	return secret, provider, base, path, ok
}

// checkInterceptedPath rejects a path outside the provider's URL, and stores the host and the path
// of the request in c. They say which resource is meant (RFC 9110 section 7.2): an object store
// reads the bucket from the host. Routes see the path below that of the provider's URL, as they do
// for a base URL.
func (c *call) checkInterceptedPath(r *http.Request) *gate.Refusal {
	provider := c.upstream.provider
	rest, ok := provider.trimBasePath(canonicalHost(&url.URL{Host: r.Host}), c.path)
	if !ok {
		return badRequest(fmt.Sprintf("the path must start with that in the url of provider %q, or in the alias for %s",
			provider.Name, r.Host))
	}
	c.interceptedHost = r.Host
	c.base = strings.TrimSuffix(c.path, rest)
	c.path = "/" + strings.TrimPrefix(rest, "/")
	return nil
}

// hostHeader is the Host of the requests that a call sends to the provider.
func (c call) hostHeader() string {
	if c.interceptedHost != "" {
		return c.interceptedHost
	}
	return c.upstream.provider.URL.Host
}

// serverBasePath is the escaped path at the server that comes before c.path.
func (c call) serverBasePath() string {
	if c.interceptedHost != "" {
		return c.base
	}
	return strings.TrimSuffix(c.upstream.provider.URL.EscapedPath(), "/")
}

// providerURL appends an escaped path to the provider's own. Its host is the one to connect to.
func (c call) providerURL(path, rawQuery string) *url.URL {
	out := *c.upstream.provider.URL
	base := c.serverBasePath()
	if plain, err := url.PathUnescape(base + path); err == nil {
		out.Path, out.RawPath = plain, base+path
	}
	out.RawQuery = rawQuery
	return &out
}

// tlsTunnelConn is an intercepted connection that has become a tunnel.
type tlsTunnelConn struct {
	*tls.Conn
	socket halfCloser
}

func (s tlsTunnelConn) CloseRead() error { return s.socket.CloseRead() }

// CloseWrite implements halfCloser. It ends TLS cleanly, then the socket's half.
func (s tlsTunnelConn) CloseWrite() error {
	if err := s.Conn.CloseWrite(); err != nil {
		return err
	}
	return s.socket.CloseWrite()
}

// Close closes the socket without the last message of TLS, which would make a cut look like a clean close.
func (s tlsTunnelConn) Close() error { return s.socket.Close() }

var (
	_ egress.Lingerer = tlsTunnelConn{}
	_ halfCloser      = tlsTunnelConn{}
)

// SetLinger passes egress.SetLinger on to the socket.
func (s tlsTunnelConn) SetLinger(seconds int) error {
	egress.SetLinger(s.socket, seconds)
	return nil
}

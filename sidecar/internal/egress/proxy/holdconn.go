package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"strings"
	"sync"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/sidecar/internal/egress"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// connBinding is the hold and the provider of a connection to a dedicated address of a hold. The
// paths of its requests name neither.
type connBinding struct {
	key         ownership.Key
	provider    string
	intercepted bool // the proxy responds in the provider's name, and terminates its TLS
	socket      bool // a unix socket: no browser reaches it, and Host means nothing
}

type bindingKey struct{}

// boundConn is a connection to a dedicated address of a hold.
type boundConn struct {
	net.Conn
	binding connBinding
	pinged  *pingedTransport
}

func newBoundConn(c net.Conn, binding connBinding) boundConn {
	return boundConn{Conn: c, binding: binding, pinged: &pingedTransport{}}
}

// Close implements net.Conn.
func (c boundConn) Close() error {
	defer c.pinged.markCallerGone()
	return c.Conn.Close()
}

// ConnHandler returns a function that serves a connection whose requests are all for one provider,
// under one hold. The caller's user must be checked before.
func (p *Proxy) ConnHandler(provider string) func(ownership.Key, net.Conn) {
	return func(key ownership.Key, c net.Conn) {
		_, socket := c.(*net.UnixConn)
		p.handedOver.Put(newBoundConn(c, connBinding{key: key, provider: provider, socket: socket}))
	}
}

// InterceptHandler is ConnHandler with TLS interception. The client must trust the certificates of config.
func (p *Proxy) InterceptHandler(provider string, config *tls.Config) func(ownership.Key, net.Conn) {
	return func(key ownership.Key, c net.Conn) {
		binding := connBinding{key: key, provider: provider, intercepted: true}
		p.handedOver.Put(newBoundConn(tls.Server(c, config), binding))
	}
}

// PlainHostHandler is InterceptHandler for a provider without TLS: its requests name the provider's own host.
func (p *Proxy) PlainHostHandler(provider string) func(ownership.Key, net.Conn) {
	return func(key ownership.Key, c net.Conn) {
		p.handedOver.Put(newBoundConn(c, connBinding{key: key, provider: provider, intercepted: true}))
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
func newConnContext(ctx context.Context, c net.Conn) context.Context {
	ctx = WithCallerSocket(ctx, c)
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
	isHolderOrRoot := uid == hold.UID || uid == 0
	if err == nil && isHolderOrRoot {
		return true
	}
	p.cfg.Log.Warn("the caller is another user than the holder", zap.Stringer("scope", hold.Scope), zap.String("node", p.cfg.Node),
		zap.Stringer("epoch", hold.Epoch), zap.Uint32("uid", uid), zap.Error(err))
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

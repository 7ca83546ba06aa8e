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

// root is what a connection to an address of a hold's own says before its first
// request: the hold and the provider, which stand in no path there.
type root struct {
	key      ownership.Key
	provider string
	posing   bool // the client believes to speak to the provider itself
	socket   bool // a unix one: no browser gets there, and Host says nothing
}

type rootKey struct{}

// rooted is a connection to such an address.
type rooted struct {
	net.Conn
	root root
}

// Take serves a connection whose requests are all for one provider, under one
// hold. The caller's user was checked already.
func (p *Proxy) Take(provider string) func(ownership.Key, net.Conn) {
	return func(key ownership.Key, c net.Conn) {
		_, socket := c.(*net.UnixConn)
		p.taken.put(rooted{Conn: c, root: root{key: key, provider: provider, socket: socket}})
	}
}

// Pose does the same for a client that believes to speak TLS with the provider
// itself, and trusts the certificates of as.
func (p *Proxy) Pose(provider string, as *tls.Config) func(ownership.Key, net.Conn) {
	return func(key ownership.Key, c net.Conn) {
		p.taken.put(rooted{Conn: tls.Server(c, as), root: root{key: key, provider: provider, posing: true}})
	}
}

// posed returns where the connection of a request belongs to, if its client
// believes to speak to the provider.
func posed(r *http.Request) (root, bool) {
	of, _ := r.Context().Value(rootKey{}).(root)
	return of, of.posing
}

type userKey struct{}

// callerOf asks the kernel for the user of a connection once, with its first request.
type callerOf func() (uid uint32, err error)

// withRoot is the http.Server's ConnContext.
func withRoot(ctx context.Context, c net.Conn) context.Context {
	if r, ok := c.(rooted); ok {
		return context.WithValue(ctx, rootKey{}, r.root)
	}
	ask := callerOf(sync.OnceValues(func() (uint32, error) { return egress.CallerUID(c) }))
	return context.WithValue(ctx, userKey{}, ask)
}

// belongs reports whether a request comes from the user of the hold, or from root. Others can read
// the key where a program has its URL among its arguments. Connections to addresses of the hold's
// own were checked before.
func (p *Proxy) belongs(r *http.Request, key ownership.Key) bool {
	hold, unknown := p.cfg.Gate.AdmitRead(key)
	ask, checks := r.Context().Value(userKey{}).(callerOf)
	if unknown != nil || !checks {
		return true
	}
	uid, err := ask()
	if err == nil && (uid == hold.UID || uid == 0) {
		return true
	}
	p.cfg.Log.Warn("the caller is another user than the holder", zap.Stringer("scope", hold.Scope), zap.String("node", p.cfg.Node),
		zap.Stringer("epoch", hold.Epoch), zap.Uint32("uid", uid), zap.Error(err))
	return false
}

// place finds hold, provider and path of a request, by its connection or by its
// path. base is what stands in front of the provider's own paths.
func place(r *http.Request) (secret, provider, base, path string, ok bool) {
	if of, rooted := r.Context().Value(rootKey{}).(root); rooted {
		return of.key.Secret(), of.provider, "", r.URL.EscapedPath(), true
	}
	secret, provider, path, ok = split(r.URL.EscapedPath())
	return secret, provider, strings.TrimSuffix(r.URL.EscapedPath(), path), path, ok
}

// queue is a net.Listener whose connections were accepted elsewhere.
type queue struct {
	conns chan net.Conn
	ended chan struct{}
	once  sync.Once
}

func newQueue() *queue { return &queue{conns: make(chan net.Conn), ended: make(chan struct{})} }

func (q *queue) put(c net.Conn) {
	select {
	case q.conns <- c:
	case <-q.ended:
		c.Close()
	}
}

// Accept implements net.Listener.
func (q *queue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.ended:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (q *queue) Close() error {
	q.once.Do(func() { close(q.ended) })
	return nil
}

// Addr implements net.Listener.
func (q *queue) Addr() net.Addr { return &net.TCPAddr{} }

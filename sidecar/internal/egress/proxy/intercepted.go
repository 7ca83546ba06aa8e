package proxy

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress"
)

// intercepted keeps the host and the path that the client of an intercepted connection has named.
// They say which resource is meant (RFC 9110 section 7.2): an object store reads the bucket from
// the host. Routes see the path below that of the provider's URL, as they do for a base URL.
func (c *call) intercepted(r *http.Request) *gate.Refusal {
	provider := c.upstream.provider
	rest, ok := provider.below(plainHost(&url.URL{Host: r.Host}), c.path)
	if !ok {
		return bad(fmt.Sprintf("the path must start with that in the url of provider %q, or in the alias for %s", provider.Name, r.Host))
	}
	c.named, c.base = r.Host, strings.TrimSuffix(c.path, rest)
	c.path = "/" + strings.TrimPrefix(rest, "/")
	return nil
}

// host is the Host of the requests that a call sends to the provider.
func (c call) host() string {
	if c.named != "" {
		return c.named
	}
	return c.upstream.provider.URL.Host
}

// at is the address of an escaped path below the provider's own. Its host is the one to connect to.
func (c call) at(path, rawQuery string) *url.URL {
	out := *c.upstream.provider.URL
	base := strings.TrimSuffix(out.EscapedPath(), "/")
	if c.named != "" {
		base = c.base
	}
	if plain, err := url.PathUnescape(base + path); err == nil {
		out.Path, out.RawPath = plain, base+path
	}
	out.RawQuery = rawQuery
	return &out
}

// secured is an intercepted connection that has become a tunnel.
type secured struct {
	*tls.Conn
	socket halves
}

// CloseRead implements halves.
func (s secured) CloseRead() error { return s.socket.CloseRead() }

// CloseWrite implements halves. It ends TLS in order, then the socket's half.
func (s secured) CloseWrite() error {
	if err := s.Conn.CloseWrite(); err != nil {
		return err
	}
	return s.socket.CloseWrite()
}

// Close closes the socket without the last message of TLS, which would make a cut look like an
// orderly end.
func (s secured) Close() error { return s.socket.Close() }

// SetLinger passes egress.SetLinger on to the socket.
func (s secured) SetLinger(seconds int) error {
	egress.SetLinger(s.socket, seconds)
	return nil
}

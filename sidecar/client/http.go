package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"
)

// HTTPClient returns a client that sends requests to a provider through the proxy, fenced
// by the token of this scope. Write requests as for the provider itself; the client replaces
// scheme and host. It neither retries nor follows redirects. Requests fail when the context
// of the hold has ended.
func (p Part) HTTPClient(provider string) (*http.Client, error) {
	base, ok := p.BaseURLs()[provider]
	if !ok {
		return nil, fmt.Errorf("provider %q: is not configured on this sidecar for %s, which can use %q", provider, p.scope, slices.Sorted(maps.Keys(p.BaseURLs())))
	}
	if err := p.hold.checkLoopbackAddresses(); err != nil {
		return nil, fmt.Errorf("provider %q: %w", provider, err)
	}
	u, err := url.Parse(base)
	if err != nil {
		return nil, fmt.Errorf("provider %q: %w", provider, err)
	}
	// A fresh connection each time: net/http sends again on a kept one that
	// breaks, reads always and mutations when they carry an Idempotency-Key.
	inner := &http.Transport{DialContext: p.hold.c.proxy, DisableCompression: true, DisableKeepAlives: true}
	return &http.Client{
		Transport:     &fencedTransport{hold: p.hold, base: u, inner: inner},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}, nil
}

// fencedTransport rewrites requests to the hold's base URL.
type fencedTransport struct {
	hold  *Hold
	base  *url.URL
	inner *http.Transport
}

// errReplayed guards against net/http sending a body twice.
var errReplayed = errors.New("client: request body was read twice")

// RoundTrip implements http.RoundTripper.
func (t *fencedTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	if err := t.hold.ctx.Err(); err != nil {
		return nil, fmt.Errorf("hold on %s has ended: %w", t.hold.scope, context.Cause(t.hold.ctx))
	}
	out := r.Clone(r.Context())
	escaped := strings.TrimSuffix(t.base.EscapedPath(), "/") + r.URL.EscapedPath()
	path, err := url.PathUnescape(escaped)
	if err != nil {
		return nil, fmt.Errorf("path %q: %w", r.URL.Path, err)
	}
	out.URL = &url.URL{Scheme: t.base.Scheme, Host: t.base.Host, Path: path, RawPath: escaped, RawQuery: r.URL.RawQuery}
	out.Host = ""
	out.GetBody = func() (io.ReadCloser, error) { return nil, errReplayed } // the sidecar sends once, and so do we
	return t.inner.RoundTrip(out)
}

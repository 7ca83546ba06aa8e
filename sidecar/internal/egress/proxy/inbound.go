package proxy

import (
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func bad(detail string) *gate.Refusal {
	return &gate.Refusal{Code: gate.CodeBadRequest, Detail: detail}
}

// addressed refuses requests that were not meant for the proxy: those with a foreign Host (DNS
// rebinding), from a browser page of another origin, or with an absolute target.
func (p *Proxy) addressed(r *http.Request) *gate.Refusal {
	of, posing := posed(r)
	switch {
	case posing:
		return p.providers[of.provider].named(r)
	case of.socket:
		return nil
	}
	at, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !ok {
		return bad("this listener has no address")
	}
	_, port, err := net.SplitHostPort(at.String())
	if err != nil {
		return bad("this listener has no address")
	}
	allowed := func(host string) bool {
		h, hostPort, err := net.SplitHostPort(host)
		if err != nil || hostPort != port {
			return false
		}
		ip := net.ParseIP(h)
		return h == "localhost" || (ip != nil && ip.IsLoopback())
	}
	if !allowed(r.Host) {
		return bad(fmt.Sprintf("Host %q: must be the address of this proxy", r.Host))
	}
	if r.URL.IsAbs() && !allowed(r.URL.Host) {
		return bad(fmt.Sprintf("absolute target with host %q: this is no forward proxy", r.URL.Host))
	}
	asks := r
	if upgrades(r) { // a browser lets every page open a websocket
		asks = r.WithContext(r.Context())
		asks.Method = http.MethodPost
	}
	if err := p.origins.Check(asks); err != nil {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "Origin: " + err.Error()}
	}
	return nil
}

// named refuses requests over a connection to the provider that are for another
// host.
func (u *upstream) named(r *http.Request) *gate.Refusal {
	for _, own := range u.provider.Names() {
		if plainHost(own) == plainHost(&url.URL{Host: r.Host}) && (!r.URL.IsAbs() || r.URL.Host == r.Host) {
			return nil
		}
	}
	return bad(fmt.Sprintf("Host %q: the connection is one to %s", r.Host, u.provider.URL.Host))
}

// keyless keeps the hold key from the provider where a client repeats the URL
// that it called: a Referer is dropped, anything else refused.
func keyless(r *http.Request, path, secret string) *gate.Refusal {
	for _, part := range [][2]string{{"path", path}, {"query", r.URL.RawQuery}} {
		what, text := part[0], part[1]
		plain, _ := url.PathUnescape(text) // "" for what is malformed: it is looked at as it is too
		if strings.Contains(text, secret) || strings.Contains(plain, secret) {
			return bad(what + ": names the hold key, which must not reach the provider")
		}
	}
	for name, values := range r.Header {
		for _, v := range values {
			if !strings.Contains(v, secret) {
				continue
			}
			if name != "Referer" {
				return bad("header " + name + ": names the hold key, which must not reach the provider")
			}
			r.Header.Del(name)
		}
	}
	return nil
}

// wellFormed refuses what servers could read differently.
func wellFormed(r *http.Request, op route.Operation) *gate.Refusal {
	if op.Kind == route.Mutation && strings.Contains(r.URL.RawQuery, ";") {
		return bad("query has a semicolon: servers split it differently")
	}
	if op.Kind != route.Mutation {
		if name := renamed(r); name != "" {
			return bad(name + ": a request that reads cannot be another one for the provider")
		}
	}
	if upgrades(r) && !op.Upgrade {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "Upgrade: the route does not allow a tunnel (upgrade: true)"}
	}
	if _, err := idempotency.KeyOf(r.Header.Values(HeaderKey)); err != nil {
		return bad(err.Error())
	}
	for _, name := range append(attemptHeaders(), op.Token.Header) {
		if len(r.Header.Values(name)) > 1 {
			return bad(name + ": is given twice")
		}
		if key := r.Header.Get(name); len(key) > 255 {
			return bad(fmt.Sprintf("%s of %d characters: must be 1 to 255", name, len(key)))
		}
	}
	return nil
}

// renamed is the header by which a request asks some frameworks to take it for one that
// changes something; "" when it does not.
func renamed(r *http.Request) string {
	for name, values := range r.Header {
		if !begins(name, "x") {
			continue
		}
		switch fold(name) {
		case "xhttpmethodoverride", "xhttpmethod", "xmethodoverride":
			if slices.ContainsFunc(values, func(v string) bool { return v != http.MethodGet && v != http.MethodHead }) {
				return name
			}
		}
	}
	return ""
}

// callerKey returns the idempotency key of the caller, or "" if there is none.
func callerKey(r *http.Request) string {
	key, _ := idempotency.KeyOf(r.Header.Values(HeaderKey)) // wellFormed has refused what is no key
	return key
}

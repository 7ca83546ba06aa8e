package proxy

import (
	"cmp"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

func badRequest(detail string) *gate.Refusal {
	return &gate.Refusal{Code: gate.CodeBadRequest, Detail: detail}
}

// checkHost rejects requests that were not meant for the proxy: those with a foreign Host (DNS
// rebinding), from a browser page of another origin, or with an absolute target.
func (p *Proxy) checkHost(r *http.Request) *gate.Refusal {
	binding, intercepted := interceptedConn(r)
	switch {
	case intercepted && binding.table.byName[binding.provider] == nil: // its hold has ended after a reload
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: fmt.Sprintf("provider %q: is not configured on this sidecar", binding.provider)}
	case intercepted:
		return binding.table.byName[binding.provider].checkInterceptedHost(r)
	case binding.socket:
		return nil
	}
	at, ok := r.Context().Value(http.LocalAddrContextKey).(net.Addr)
	if !ok {
		return badRequest("this listener has no address")
	}
	_, port, err := net.SplitHostPort(at.String())
	if err != nil {
		return badRequest("this listener has no address")
	}
	if !isLoopbackAddress(r.Host) { // a job with --via names the port on its own machine
		return badRequest(fmt.Sprintf("Host %q: must be the address of this proxy", r.Host))
	}
	isOwnTarget := isLoopbackAddress(r.URL.Host) && r.URL.Port() == port
	if r.URL.IsAbs() && !isOwnTarget {
		return badRequest(fmt.Sprintf("absolute target with host %q: this is no forward proxy", r.URL.Host))
	}
	checked := r
	if isUpgradeRequest(r) { // a browser lets every page open a WebSocket, so check this GET as a POST
		checked = r.WithContext(r.Context())
		checked.Method = http.MethodPost
	}
	if err := p.origins.Check(checked); err != nil {
		return &gate.Refusal{Code: gate.CodeRouteDenied, Detail: "Origin: " + err.Error()}
	}
	return nil
}

func isLoopbackAddress(address string) bool {
	host, _, err := net.SplitHostPort(address)
	return err == nil && (host == "localhost" || net.ParseIP(host).IsLoopback())
}

// checkInterceptedHost rejects a request whose host is not the provider of its connection.
func (u *upstream) checkInterceptedHost(r *http.Request) *gate.Refusal {
	targetAgreesWithHost := !r.URL.IsAbs() || r.URL.Host == r.Host
	for _, own := range u.provider.Names() {
		if canonicalHost(own) == canonicalHost(&url.URL{Host: r.Host}) && targetAgreesWithHost {
			return nil
		}
	}
	return badRequest(fmt.Sprintf("Host %q: the connection is one to %s", r.Host, u.provider.URL.Host))
}

// checkNoHoldKey keeps the hold key from the provider if a client quotes the URL that it called. It
// drops a Referer or the $Path of a cookie with the key, and rejects the key anywhere else.
func checkNoHoldKey(r *http.Request, path, secret string) *gate.Refusal {
	for _, part := range [][2]string{{"path", path}, {"query", r.URL.RawQuery}} {
		what, text := part[0], part[1]
		plain, _ := url.PathUnescape(text) // "" if malformed: the raw text is checked too
		if strings.Contains(text, secret) || strings.Contains(plain, secret) {
			return badRequest(what + ": names the hold key, which must not reach the provider")
		}
	}
	for i, cookies := range r.Header["Cookie"] {
		r.Header["Cookie"][i] = dropProxyCookiePaths(cookies, secret)
	}
	for name, values := range r.Header {
		for _, v := range values {
			if !strings.Contains(v, secret) {
				continue
			}
			if name != "Referer" {
				return badRequest("header " + name + ": names the hold key, which must not reach the provider")
			}
			r.Header.Del(name)
		}
	}
	return nil
}

// checkWellFormed rejects what servers could read differently.
func checkWellFormed(r *http.Request, op route.Operation) *gate.Refusal {
	if op.Kind == route.Mutation && strings.Contains(r.URL.RawQuery, ";") {
		return badRequest("query has a semicolon: servers split it differently")
	}
	if op.Kind != route.Mutation {
		if name := route.FindMethodOverride(r.Header); name != "" {
			return badRequest(name + ": a request that reads cannot be another one for the provider")
		}
	}
	if _, err := idempotency.KeyOf(r.Header.Values(HeaderKey)); err != nil {
		return badRequest(err.Error())
	}
	for _, name := range append(sdkInvocationIDHeaders(), op.Token.Header) {
		if len(r.Header.Values(name)) > 1 {
			return badRequest(name + ": is given twice")
		}
		if key := r.Header.Get(name); len(key) > 255 {
			return badRequest(fmt.Sprintf("%s of %d characters: must be 1 to 255", name, len(key)))
		}
	}
	return nil
}

// callerIdempotencyKey returns the idempotency key of the caller, or "" if there is none.
func callerIdempotencyKey(r *http.Request) string {
	key, _ := idempotency.KeyOf(r.Header.Values(HeaderKey)) // checkWellFormed has rejected invalid keys
	return key
}

// checkPreconditions rejects a request without the precondition that its operation requires.
// Otherwise it returns how safe a retry of this request is. That is less than the route says if the
// request is signed and has no idempotency token, because none can be added.
func (c call) checkPreconditions(r *http.Request, content *body) (effect.Safety, *gate.Refusal) {
	lacksToken := c.op.Safety == effect.ProviderIdempotent && r.Header.Get(c.op.Token.Header) == ""
	if lacksToken && c.upstream.isSignedRequest(r.Header, r.URL.RawQuery) {
		c.op.Safety = effect.InspectBeforeRetry
	}
	p := c.op.Precondition
	if len(p.OneOf) == 0 {
		return c.op.Safety, nil
	}
	m := message{header: r.Header, query: r.URL.RawQuery, body: content.inspectReader}
	why := "none is there"
	for _, place := range p.OneOf {
		value, _, err := m.valueAt(place)
		if err != nil {
			why = place.String() + ": " + err.Error()
		} else if value != "" && !slices.Contains(p.None, value) {
			return c.op.Safety, nil
		}
	}
	if missing := cmp.Or(p.Missing, route.Refuse); missing != route.Refuse {
		return effect.Safety(missing), nil
	}
	return "", badRequest(fmt.Sprintf("precondition: operation %q must name the version that it changes, in %s (%s); nothing was sent",
		c.op.Name, formatLocations(p.OneOf), why))
}

func formatLocations(of []route.Location) string {
	var out []string
	for _, p := range of {
		out = append(out, p.String())
	}
	return strings.Join(out, " or ")
}

// isSignedRequest reports whether a request to this provider is signed. The proxy does not know what the
// signature covers, and forwards such a request unchanged.
func (u *upstream) isSignedRequest(header http.Header, rawQuery string) bool {
	m := message{header: header, query: rawQuery}
	return slices.ContainsFunc(u.provider.Signed, func(s route.Signature) bool {
		value, found, err := m.valueAt(s.At)
		if err != nil { // an unreadable value may be a signature
			return true
		}
		return found && strings.HasPrefix(value, s.Prefix)
	})
}

// sdkInvocationIDHeaders are those by which client libraries mark all attempts of one
// call. Without them the retry of a library would be another effect (FC-63).
func sdkInvocationIDHeaders() []string {
	return []string{"Amz-Sdk-Invocation-Id", "X-Goog-Gcs-Idempotency-Token"}
}

// idempotencyKey returns the key of the caller, else the invocation id of its client library, else
// "".
func (c call) idempotencyKey(r *http.Request) string {
	if key := callerIdempotencyKey(r); key != "" {
		return key
	}
	headers := sdkInvocationIDHeaders()
	if own := c.op.Token.Header; own != "" && route.NormalizeHeaderName(own) != route.NormalizeHeaderName(HeaderKey) {
		headers = append([]string{own}, headers...)
	}
	for _, name := range headers {
		if id := r.Header.Get(name); id != "" {
			return strings.ToLower(name) + ":" + id
		}
	}
	return ""
}

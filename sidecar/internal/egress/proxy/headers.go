package proxy

import (
	"cmp"
	"maps"
	"net/http"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

// The headers that a fenced call carries.
const (
	HeaderToken = guard.HeaderToken
	HeaderScope = guard.HeaderScope
	HeaderLease = guard.HeaderLease
	HeaderSlot  = guard.HeaderSlot // where tokens order within a slot only

	HeaderSignature = guard.HeaderSignature // for providers that ask for it

	HeaderKey     = idempotency.Header
	HeaderEffect  = "Forgeyard-Effect"  // on responses: the effect's id
	HeaderRefusal = "Forgeyard-Refusal" // on our refusals: the code
	HeaderCause   = "Forgeyard-Cause"   // on our refusals: the authority's reason, if it gave one

	// HeaderOwnership is on a provider's response that came when the hold was not
	// owned any more: the code that a new call would be refused with.
	HeaderOwnership = "Forgeyard-Ownership"
)

// isHopByHop takes a canonical name. It follows RFC 9110 section 7.6.1 and its predecessors.
func isHopByHop(name string) bool {
	switch name {
	case "Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization",
		"Te", "Trailer", "Transfer-Encoding", "Upgrade":
		return true
	}
	return false
}

// isReservedHeader reports whether only the proxy may set a header, however it is spelt.
func isReservedHeader(name string) bool {
	if !route.HasInitialIn(name, "fi") {
		return false
	}
	normalized := route.NormalizeHeaderName(name)
	if normalized == "idempotencykey" {
		return name != HeaderKey // the caller may set it, but only in this spelling
	}
	return strings.HasPrefix(normalized, "fencing") || strings.HasPrefix(normalized, "forgeyard")
}

func copyEndToEndHeaders(in http.Header) http.Header {
	out := make(http.Header, len(in)+4) // room for ours
	maps.Copy(out, in)
	return stripProxyHeaders(out)
}

// stripProxyHeaders removes hop-by-hop headers, those that Connection names, and those of the proxy.
func stripProxyHeaders(h http.Header) http.Header {
	for _, v := range h["Connection"] {
		for name := range strings.SplitSeq(v, ",") {
			delete(h, http.CanonicalHeaderKey(strings.TrimSpace(name)))
		}
	}
	maps.DeleteFunc(h, func(name string, _ []string) bool { return isHopByHop(name) || isReservedHeader(name) })
	return h
}

// passthroughHeaders returns the headers for a request to which nothing may be added.
func passthroughHeaders(in http.Header) http.Header {
	h := copyEndToEndHeaders(in)
	h.Del("Expect") // the proxy responds to it itself
	if _, ok := h["User-Agent"]; !ok {
		h["User-Agent"] = []string{""} // an empty one keeps net/http from adding its own
	}
	return h
}

// addFencingHeaders returns the headers for a fenced request. The fencing headers are set last, so
// that no header of the caller can remove them.
func addFencingHeaders(in http.Header, tokens fencingTokens, effectID string, known route.Token) http.Header {
	h := passthroughHeaders(in)
	tokens.setHeaders(h)
	for _, name := range []string{HeaderKey, known.Header} {
		name = http.CanonicalHeaderKey(name)
		if name == "" { // the provider has no header of its own for the token
			continue
		}
		own := in[name]
		callerHasSetIt := len(own) > 0 && strings.Trim(own[0], `" `) != ""
		if callerHasSetIt {
			h[name] = own // unchanged, even if Connection has named it
		} else {
			h.Set(name, effect.Token(effectID, cmp.Or(known.MaxLength, effect.TokenLength)))
		}
	}
	return h
}

// filterResponseHeaders changes the header of a provider's response into what the caller gets.
func filterResponseHeaders(h http.Header) http.Header {
	delete(h, "Alt-Svc") // the client would bypass the proxy
	return stripProxyHeaders(h)
}

// disableCompressionIfInspected removes Accept-Encoding if the proxy must rewrite addresses in the
// response or apply a rule to it. A signed request keeps it, because the signature may cover it.
func (c call) disableCompressionIfInspected(header http.Header, rawQuery string) http.Header {
	inspected := len(c.op.Links) > 0 || c.op.Outcomes.ReadBody(http.StatusOK) || c.expectsReport(http.StatusOK)
	if inspected && !c.upstream.isSignedRequest(header, rawQuery) {
		header.Del("Accept-Encoding")
	}
	return header
}

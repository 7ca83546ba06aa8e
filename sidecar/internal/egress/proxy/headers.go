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
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// The headers that a fenced call carries.
const (
	HeaderToken = guard.HeaderToken
	HeaderScope = guard.HeaderScope
	HeaderLease = guard.HeaderLease
	HeaderSlot  = guard.HeaderSlot // where tokens order within a slot only

	HeaderSignature = guard.HeaderSignature // for providers that ask for it

	HeaderKey     = idempotency.Header
	HeaderEffect  = "Forgeyard-Effect"  // on answers: the effect's id
	HeaderRefusal = "Forgeyard-Refusal" // on our refusals: the code

	// HeaderOwnership is on a provider's answer that came when the hold was not
	// owned any more: the code that a new call would be refused with.
	HeaderOwnership = "Forgeyard-Ownership"
)

// hopByHop tells the headers of RFC 9110 section 7.6.1 and its predecessors by
// their canonical names.
func hopByHop(name string) bool {
	switch name {
	case "Connection", "Proxy-Connection", "Keep-Alive", "Proxy-Authenticate", "Proxy-Authorization",
		"Te", "Trailer", "Transfer-Encoding", "Upgrade":
		return true
	}
	return false
}

// fold makes names equal that some server folds together.
func fold(name string) string {
	return strings.Map(func(r rune) rune {
		switch {
		case r == '-' || r == '_':
			return -1
		case 'A' <= r && r <= 'Z':
			return r + 'a' - 'A'
		}
		return r
	}, name)
}

// begins reports whether the folded name begins with one of the letters. It spares most names the
// copy that fold makes.
func begins(name, letters string) bool {
	name = strings.TrimLeft(name, "-_")
	return name != "" && strings.IndexByte(letters, name[0]|0x20) >= 0
}

// ours reports whether a header, however it is spelt, is one that only we set.
func ours(name string) bool {
	if !begins(name, "fi") {
		return false
	}
	f := fold(name)
	return strings.HasPrefix(f, "fencing") || strings.HasPrefix(f, "forgeyard") || (f == "idempotencykey" && name != HeaderKey)
}

// endToEnd copies the headers that are forwarded.
func endToEnd(in http.Header) http.Header {
	out := make(http.Header, len(in)+4) // room for ours
	maps.Copy(out, in)
	return strip(out)
}

// strip removes hop-by-hop headers, those that Connection names, and those of the proxy.
func strip(h http.Header) http.Header {
	for _, v := range h["Connection"] {
		for name := range strings.SplitSeq(v, ",") {
			delete(h, http.CanonicalHeaderKey(strings.TrimSpace(name)))
		}
	}
	maps.DeleteFunc(h, func(name string, _ []string) bool { return hopByHop(name) || ours(name) })
	return h
}

// unchanged is the header of a request to which nothing may be added.
func unchanged(in http.Header) http.Header {
	h := endToEnd(in)
	h.Del("Expect") // the body was read already
	if _, ok := h["User-Agent"]; !ok {
		h["User-Agent"] = []string{""} // an empty one keeps net/http from adding its own
	}
	return h
}

// outgoing is the header of a fenced request. Ours come last, so that no
// header of the caller can take them away.
func outgoing(in http.Header, t ownership.Term, effectID string, known route.Token) http.Header {
	h := unchanged(in)
	h.Set(HeaderScope, t.Scope.String())
	h.Set(HeaderLease, t.Lease)
	if t.Grant.Fence != ownership.FenceNone { // else others write under the scope too, and no token orders them
		h.Set(HeaderToken, t.Epoch.String())
	}
	if t.Grant.Fence == ownership.FenceSlot {
		h.Set(HeaderSlot, string(t.Grant.Slots))
	}
	for _, name := range []string{HeaderKey, known.Header} {
		name = http.CanonicalHeaderKey(name)
		switch own := in[name]; {
		case name == "":
		case len(own) > 0 && strings.Trim(own[0], `" `) != "":
			h[name] = own // the caller's, as it came, though Connection may have named it
		default:
			h.Set(name, effect.Token(effectID, cmp.Or(known.MaxLength, effect.TokenLength)))
		}
	}
	return h
}

// incoming changes the header of a provider's answer into what the caller gets.
func incoming(h http.Header) http.Header {
	delete(h, "Alt-Svc") // it would lead the client around the proxy
	return strip(h)
}

// legible asks for an answer that can be read, where addresses in it have to be
// found or a rule looks into it. A signature may cover what was asked for.
func (c call) legible(header http.Header, rawQuery string) http.Header {
	inspected := len(c.op.Links) > 0 || c.op.Outcomes.ReadBody(http.StatusOK) || c.reports(http.StatusOK)
	if inspected && !c.upstream.signs(header, rawQuery) {
		header.Del("Accept-Encoding")
	}
	return header
}

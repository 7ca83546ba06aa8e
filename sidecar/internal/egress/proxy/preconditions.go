package proxy

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
)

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
		c.op.Name, formatPlaces(p.OneOf), why))
}

func formatPlaces(of []route.Place) string {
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
	if own := c.op.Token.Header; own != "" && normalizeHeaderName(own) != normalizeHeaderName(HeaderKey) {
		headers = append([]string{own}, headers...)
	}
	for _, name := range headers {
		if id := r.Header.Get(name); id != "" {
			return strings.ToLower(name) + ":" + id
		}
	}
	return ""
}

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

// demand says how safe this very request is to repeat, or refuses it: without
// the precondition that its operation asks for, and without the token by which a
// provider would know it again, where none can be added.
func (c call) demand(r *http.Request, content *body) (effect.Safety, *gate.Refusal) {
	if c.op.Safety == effect.ProviderIdempotent && r.Header.Get(c.op.Token.Header) == "" && c.upstream.signs(r.Header, r.URL.RawQuery) {
		c.op.Safety = effect.InspectBeforeRetry
	}
	p := c.op.Precondition
	if len(p.OneOf) == 0 {
		return c.op.Safety, nil
	}
	m := message{header: r.Header, query: r.URL.RawQuery, body: content.look}
	why := "none is there"
	for _, place := range p.OneOf {
		value, _, err := m.value(place)
		if err != nil {
			why = place.String() + ": " + err.Error()
		} else if value != "" && !slices.Contains(p.None, value) {
			return c.op.Safety, nil
		}
	}
	if missing := cmp.Or(p.Missing, route.Refuse); missing != route.Refuse {
		return effect.Safety(missing), nil
	}
	return "", bad(fmt.Sprintf("precondition: operation %q must name the version that it changes, in %s (%s); nothing was sent",
		c.op.Name, places(p.OneOf), why))
}

func places(of []route.Place) string {
	var out []string
	for _, p := range of {
		out = append(out, p.String())
	}
	return strings.Join(out, " or ")
}

// signs reports whether a request to this provider is signed. The proxy does not know what the
// signature covers, and forwards such a request unchanged.
func (u *upstream) signs(header http.Header, rawQuery string) bool {
	m := message{header: header, query: rawQuery}
	return slices.ContainsFunc(u.provider.Signed, func(s route.Signature) bool {
		value, there, err := m.value(s.At)
		return err != nil || there && strings.HasPrefix(value, s.Prefix)
	})
}

// attemptHeaders are those by which client libraries mark all attempts of one
// call. Without them the retry of a library would be another effect (FC-63).
func attemptHeaders() []string {
	return []string{"Amz-Sdk-Invocation-Id", "X-Goog-Gcs-Idempotency-Token"}
}

// keyOf is what the caller knows the call by: its own key, or the mark of its
// client library; empty without either.
func (c call) keyOf(r *http.Request) string {
	if key := callerKey(r); key != "" {
		return key
	}
	headers := attemptHeaders()
	if own := c.op.Token.Header; own != "" && fold(own) != fold(HeaderKey) {
		headers = append([]string{own}, headers...)
	}
	for _, name := range headers {
		if id := r.Header.Get(name); id != "" {
			return strings.ToLower(name) + ":" + id
		}
	}
	return ""
}

package proxy

import (
	"bufio"
	"net/http"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/route"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// FuzzHeaders sends every header block that net/http reads through the proxy's own:
// the provider finds one token, which is ours, however it folds names (Trap 6, Trap 8).
//
// Proxy trap 8: Header spelling. Some servers treat Fencing_Token as Fencing-Token. The proxy compares names after
// folding case, _ and -.
func FuzzHeaders(f *testing.F) {
	for _, block := range []string{
		"Connection: close, Fencing-Token\r\nFencing-Token: 7", "Fencing_Token: 7\r\nfencingtoken: 8", "Idempotency_Key: a\r\nIdempotency-Key: b",
		"Connection: Idempotency-Key, X\r\nIdempotency-Key: \"k\"\r\nX: 1", "Te: trailers\r\nKeep-Alive: 1\r\nExpect: 100-continue", "Idempotency-Key: ",
		"Fencing-Further: a\r\nfencing_further: b",
	} {
		f.Add(block)
	}
	s, err := scope.Parse("acme/environment:prod")
	require.NoError(f, err)
	term := ownership.Term{Scope: s, Lease: "L1", Epoch: 42}
	var op route.Operation
	op.Kind = route.Mutation
	f.Fuzz(func(t *testing.T, block string) {
		r, err := http.ReadRequest(bufio.NewReader(strings.NewReader("POST / HTTP/1.1\r\nHost: p\r\n" + block + "\r\n\r\n")))
		if err != nil || checkWellFormed(r, op) != nil {
			return
		}
		out := addFencingHeaders(r.Header, fencingTokens{first: term}, "01JF8Z6M0000000000000EFFECT", route.Token{})
		folded := map[string][]string{}
		for name, values := range out {
			if isHopByHop(name) {
				t.Fatalf("%q: %s went on", block, name)
			}
			folded[route.NormalizeHeaderName(name)] = append(folded[route.NormalizeHeaderName(name)], values...)
		}
		for name, want := range map[string]string{"fencingtoken": "42", "fencingscope": s.String(), "fencinglease": "L1"} {
			if got := folded[name]; len(got) != 1 || got[0] != want {
				t.Fatalf("%q: the provider finds %s %q", block, name, got)
			}
		}
		if got := folded["fencingfurther"]; len(got) > 0 {
			t.Fatalf("%q: the provider finds the further tokens %q", block, got)
		}
		if got := folded["idempotencykey"]; len(got) != 1 || strings.Trim(got[0], `" `) == "" {
			t.Fatalf("%q: the provider finds the keys %q", block, got)
		}
		for name := range filterResponseHeaders(r.Header) {
			if isHopByHop(name) || isReservedHeader(name) {
				t.Fatalf("%q: the caller would get %s", block, name)
			}
		}
	})
}

package join

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"
	exactjson "github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/forgeyard/concurrency/authority/internal/auth/jwtclaims"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	maxTokenSize = 32 << 10
	// clockSkew is how far the clock of an issuer may be ahead.
	clockSkew = time.Minute
)

// signatureAlgorithms are those with a public key.
var signatureAlgorithms = []jose.SignatureAlgorithm{
	jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512, jose.ES256, jose.ES384, jose.ES512, jose.EdDSA,
}

// IsIdentityToken reports whether a token has the three parts of a JWT. No join token has.
func IsIdentityToken(text string) bool { return strings.Count(text, ".") == 2 }

// identityToken is a parsed JWT. Nothing in it is trusted before isSignedBy.
type identityToken struct {
	signed   *jose.JSONWebSignature
	standard jwt.Claims
	claims   jwtclaims.Set
}

// parseIdentityToken hides the errors of the parsers, which may quote the token.
func parseIdentityToken(text string) (t identityToken, ok bool) {
	if len(text) > maxTokenSize {
		return t, false
	}
	signed, err := jose.ParseSignedCompact(text, signatureAlgorithms)
	if err != nil {
		return t, false
	}
	t.signed = signed
	payload := signed.UnsafePayloadWithoutVerification()
	if json.Unmarshal(payload, &t.claims) != nil {
		return t, false
	}
	ok = exactjson.Unmarshal(payload, &t.standard) == nil // package json would take a claim AUD for aud
	return t, ok
}

func (t identityToken) keyID() string { return t.signed.Signatures[0].Header.KeyID }

func (t identityToken) isSignedBy(keys []jose.JSONWebKey) bool {
	return slices.ContainsFunc(keys, func(key jose.JSONWebKey) bool {
		if id := t.keyID(); id != "" && key.KeyID != "" && key.KeyID != id {
			return false
		}
		_, err := t.signed.Verify(key)
		return err == nil
	})
}

// timeProblem returns why the token is not valid at now, or "".
func (t identityToken) timeProblem(now time.Time) string {
	format := func(at time.Time) string { return timetext.Format(at.UTC()) }
	switch c := t.standard; {
	case c.Expiry == nil:
		return "it has no expiry (claim exp); use a token that expires, in Kubernetes a projected one"
	case !now.Before(c.Expiry.Time()):
		return fmt.Sprintf("it expired on %s, and the authority's clock says %s; write a fresh token into join_token_file", format(c.Expiry.Time()), format(now))
	case c.NotBefore != nil && now.Add(clockSkew).Before(c.NotBefore.Time()):
		return fmt.Sprintf("it is valid from %s, and the authority's clock says %s; check the clocks of both machines", format(c.NotBefore.Time()), format(now))
	}
	return ""
}

// claimProblem returns the first claim that the rule at path does not accept, and how many it accepts.
// It does not say what the rule expects: every customer of a CI system can get this far.
func (t identityToken) claimProblem(r Rule, path string) (problem string, matched int) {
	for _, name := range slices.Sorted(maps.Keys(r.Claims)) {
		values := t.claimValues(name)
		switch {
		case slices.ContainsFunc(values, func(v string) bool { return scope.Match(r.Claims[name], v) }):
			matched++
		case problem != "":
		case len(values) == 0:
			problem = fmt.Sprintf("it has no claim %s, which %s.claims requires", name, path)
		default:
			problem = fmt.Sprintf("its claim %s is %s, which %s.claims does not accept", name, quoteValues(values), path)
		}
	}
	if problem != "" {
		return problem + "; use the account or job that the rule names, or add a rule to the authority's configuration", matched
	}
	return t.emailProblem(r, path), matched
}

// nameProblem returns why the rule at path does not let this token take the name, or "".
func (t identityToken) nameProblem(r Rule, path, node string) string {
	if !matchesAny(r.Nodes, node) {
		return fmt.Sprintf("%s.nodes allows the node names %s, not %s; change node in the sidecar's configuration", path, strings.Join(r.Nodes, ", "), node)
	}
	if r.NodeFromClaims == "" {
		return ""
	}
	name, missing := t.expandClaims(r.NodeFromClaims)
	if missing != "" {
		return fmt.Sprintf("it has no claim %s with one value, which %s.node_from_claims requires; use the token of the pod or job itself", missing, path)
	}
	if identity.ShortenName(name) != node {
		return fmt.Sprintf("%s.node_from_claims allows it the node name %.253q, not %s; change node in the sidecar's configuration", path, name, node)
	}
	return ""
}

func quoteValues(values []string) string { return fmt.Sprintf("%.300q", strings.Join(values, ", ")) }

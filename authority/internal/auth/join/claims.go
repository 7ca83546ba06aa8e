package join

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/jwtclaims"
)

// placeholder is a {claim} in node_from_claims.
var placeholder = regexp.MustCompile(`\{[^{}]+\}`)

// claimValues returns the claim at a path such as kubernetes.io/pod/name.
func (t identityToken) claimValues(path string) []string {
	return jwtclaims.Strings(t.claims.Find(path, '/'))
}

// emailProblem returns why the rule at path cannot rely on the address in the token, or "".
func (t identityToken) emailProblem(r Rule, path string) string {
	used := r.Claims[jwtclaims.Email] != "" || strings.Contains(r.NodeFromClaims, "{"+jwtclaims.Email+"}")
	if verified, _ := t.claims.EmailStatus(); verified || !used {
		return ""
	}
	return fmt.Sprintf("%s uses its claim email, which is not marked as verified (claim email_verified or xms_edov); verify the address at the issuer, or use the claim sub in the rule", path)
}

// expandClaims replaces each {claim} of a template. missing names a claim that has not exactly one value.
func (t identityToken) expandClaims(template string) (text, missing string) {
	text = placeholder.ReplaceAllStringFunc(template, func(match string) string {
		path := strings.Trim(match, "{}")
		if v := t.claimValues(path); len(v) == 1 && v[0] != "" {
			return v[0]
		}
		missing = path
		return ""
	})
	return text, missing
}

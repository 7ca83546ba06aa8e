package join

import (
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	// defaultLife lets a job of six hours end before its first renewal. A CI job often has only the
	// token that it got at its start.
	defaultLife = 12 * time.Hour
	minLife     = 10 * time.Minute
)

// Rule lets the holders of certain identity tokens join.
type Rule struct {
	Issuer          string            `config:"issuer"`           // value of the claim `iss`. Without `keys_file`, the keys are fetched from this URL
	CA              string            `config:"ca"`               // PEM file that verifies the issuer; default: system CAs
	KeysFile        string            `config:"keys_file"`        // JSON Web Key Set of the issuer, read for each token
	Audience        string            `config:"audience"`         // value of the claim `aud`; required
	Claims          map[string]string `config:"claims"`           // claims that must all match, with `*` for any characters; required
	Tenants         []string          `config:"tenants"`          // tenants that the node joins; required
	Nodes           []string          `config:"nodes"`            // patterns of the allowed node names. No join token of these tenants can take them; required
	NodeFromClaims  string            `config:"node_from_claims"` // the only name that a token may take, with `{claim}` for the value of a claim
	CertificateLife time.Duration     `config:"certificate_life"` // lifetime of the node's certificate, at most `tls.node_certificate_life`; default: `12h`
}

// Problems lists what is wrong with rules, by paths such as join[0].audience. It reads the files that
// they name, and calls no issuer. maxLife is tls.node_certificate_life.
func Problems(rules []Rule, maxLife time.Duration) []access.Problem {
	var out []access.Problem
	for i, r := range rules {
		add := func(field, format string, args ...any) {
			out = append(out, access.Problem{Path: rulePath(i) + "." + field, Text: fmt.Sprintf(format, args...)})
		}
		r.checkKeySource(add)
		if strings.TrimSpace(r.Audience) == "" {
			add("audience", "%q: must be the audience that the tokens are requested for, for example forgeyard: a token for another service must not join", r.Audience)
		}
		r.checkClaims(add)
		r.checkTenantsAndNodes(add)
		if life := r.CertificateLife; life != 0 && (life < minLife || life > maxLife) {
			add("certificate_life", "%s: must be %s to tls.node_certificate_life %s", life, minLife, maxLife)
		}
	}
	return out
}

func rulePath(i int) string { return fmt.Sprintf("join[%d]", i) }

type addProblem func(field, format string, args ...any)

func (r Rule) checkKeySource(add addProblem) {
	if r.KeysFile != "" {
		if _, err := readKeysFile(r.KeysFile); err != nil {
			add("keys_file", "%v", err)
		}
		if r.CA != "" {
			add("ca", "%q: must be left out with keys_file, because the issuer is not called", r.CA)
		}
		return
	}
	if u, err := url.Parse(r.Issuer); err != nil || u.Scheme != "https" || u.Host == "" {
		add("issuer", "%q: must be the https address in the claim iss of the tokens; if the authority cannot reach it, set keys_file", r.Issuer)
	}
	if r.CA != "" {
		if _, err := identity.LoadPool(r.CA); err != nil {
			add("ca", "%v", err)
		}
	}
}

func (r Rule) checkClaims(add addProblem) {
	if len(r.Claims) == 0 {
		add("claims", "must name at least one claim, for example sub: without one, every token of the issuer could join")
		return
	}
	for _, name := range slices.Sorted(maps.Keys(r.Claims)) {
		switch field := "claims[" + name + "]"; {
		case name == "iss" || name == "aud":
			add(field, "must be left out: the keys issuer and audience check these claims")
		case strings.Trim(r.Claims[name], "* ") == "":
			add(field, "%q: must be a value, or a pattern that not every value matches", r.Claims[name])
		}
	}
}

func (r Rule) checkTenantsAndNodes(add addProblem) {
	if len(r.Tenants) == 0 {
		add("tenants", "must name at least one tenant")
	}
	for _, t := range r.Tenants {
		if s, err := scope.New(t, scope.Custom, "x"); err != nil || s.Tenant() != t || t == scope.SystemTenant {
			add("tenants", "%q: must be the name of a tenant", t)
		}
	}
	if len(r.Nodes) == 0 {
		add("nodes", "must have at least one name of a node, with * for any run of characters, for example deploy-*")
	}
	for _, pattern := range r.Nodes {
		if problem := access.CheckNodePattern(pattern); problem != "" {
			add("nodes", "%s", problem)
		}
	}
	t := r.NodeFromClaims
	if t != "" && (!placeholder.MatchString(t) || !identity.ValidName(placeholder.ReplaceAllString(t, "x"))) {
		add("node_from_claims", "%q: must be the name of a node with at least one {claim} in it, for example job-{job_id}", t)
	}
}

func matchesAny(patterns []string, text string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool { return scope.Match(pattern, text) })
}

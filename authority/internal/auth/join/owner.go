package join

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
)

// publicIssuer is an issuer from which anybody can get a token for any audience.
type publicIssuer struct {
	// ownerClaims say whose code a job runs. Each has the characters that can end the owner's part of
	// its value; none: the whole value is the owner.
	ownerClaims map[string]string
	// subjectAliases are the keys in the claim sub that differ from the name of their claim.
	subjectAliases map[string]string
	example        string
}

// publicIssuers leaves out the claims that a stranger's code can have too. Anybody may call the workflow
// in job_workflow_ref. A fork's merge request that runs in the parent has the parent's job_project_id.
var publicIssuers = map[string]publicIssuer{
	"https://token.actions.githubusercontent.com": {
		ownerClaims: map[string]string{
			"repository_id": "", "repository_owner_id": "", "repository_owner": "", "enterprise_id": "", "enterprise": "",
			"repository": "/@", "workflow_ref": "/@", // a subject may have acme@123/shop@456
		},
		subjectAliases: map[string]string{"repo": "repository"},
		example:        "repository: acme/*",
	},
	"https://gitlab.com": {
		ownerClaims: map[string]string{"project_id": "", "namespace_id": "", "project_path": "/", "namespace_path": "/"},
		example:     "project_path: acme/*",
	},
}

// FindRulesWithoutOwner lists the rules that admit nobody, because they would admit strangers. They are
// valid, so that an authority that has one still starts.
func FindRulesWithoutOwner(rules []Rule) []access.Problem {
	var out []access.Problem
	for i, r := range rules {
		if err := r.checkFixesOwner(r.Issuer); err != nil {
			out = append(out, access.Problem{Path: rulePath(i) + ".claims", Text: err.Error()})
		}
	}
	return out
}

// checkFixesOwner fails if jobs of different owners at a public issuer can match the claims of r.
func (r Rule) checkFixesOwner(issuerURL string) error {
	issuer, isPublic := publicIssuers[issuerURL]
	if !isPublic || issuer.subjectFixesOwner(r.Claims["sub"]) {
		return nil
	}
	for name, pattern := range r.Claims {
		if issuer.claimFixesOwner(name, pattern) {
			return nil
		}
	}
	names := strings.Join(slices.Sorted(maps.Keys(issuer.ownerClaims)), ", ")
	return fmt.Errorf("no claim fixes the owner, and anybody can get a token of %s, so the rule admits nobody; "+
		"name the whole owner before any *, as in `%s`, in one of %s or sub", issuerURL, issuer.example, names)
}

// claimFixesOwner reports whether all values that match the pattern have one owner.
func (p publicIssuer) claimFixesOwner(name, pattern string) bool {
	ownerEnds, namesOwner := p.ownerClaims[name]
	literal, _, hasWildcard := strings.Cut(pattern, "*")
	if !namesOwner || literal == "" {
		return false
	}
	return !hasWildcard || strings.IndexAny(literal, ownerEnds) > 0
}

// subjectFixesOwner is claimFixesOwner for the claim sub, which reads key:value:key:value. Each owner can
// choose the keys, so even a subject without a wildcard may name no owner. A wildcard also matches
// colons, so nothing after the first one counts.
func (p publicIssuer) subjectFixesOwner(pattern string) bool {
	for parts := strings.Split(pattern, ":"); len(parts) >= 2; parts = parts[2:] {
		key, value := parts[0], parts[1]
		if claim, isAlias := p.subjectAliases[key]; isAlias {
			key = claim
		}
		if p.claimFixesOwner(key, value) {
			return true
		}
		if strings.Contains(key+value, "*") {
			return false
		}
	}
	return false
}

package join

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
)

// Rules holds the rules in force. It is safe for concurrent use. A nil Rules has none.
type Rules struct {
	clock   clock.Clock
	log     *zap.Logger
	current atomic.Pointer[[]loadedRule]
}

type loadedRule struct {
	Rule
	path  string
	cache *keyCache // nil: the rule has a keys_file
}

// NewRules returns Rules without a rule.
func NewRules(c clock.Clock, log *zap.Logger) *Rules { return &Rules{clock: c, log: log} }

func (r *Rules) load() []loadedRule {
	if r == nil || r.current.Load() == nil {
		return nil
	}
	return *r.current.Load()
}

// Replace puts rules in force, and keeps the keys of the issuers that stay. It does not check the
// rules: Problems does.
func (r *Rules) Replace(rules []Rule) {
	caches := map[issuerAddress]*keyCache{}
	for _, former := range r.load() {
		if former.cache != nil {
			caches[former.cache.issuer] = former.cache
		}
	}
	next := make([]loadedRule, len(rules))
	for i, rule := range rules {
		next[i] = loadedRule{Rule: rule, path: rulePath(i)}
		if rule.KeysFile != "" {
			continue
		}
		at := issuerAddress{rule.Issuer, rule.CA}
		if caches[at] == nil {
			caches[at] = &keyCache{issuer: at, clock: r.clock, log: r.log}
		}
		next[i].cache = caches[at]
	}
	r.current.Store(&next)
}

// CheckNotReserved fails with *RefusedError if a join token of these tenants may not take the name.
// Nodes that share no tenant do not affect each other, so only a rule that shares one reserves it.
func (r *Rules) CheckNotReserved(node string, tenants []string) error {
	for _, rule := range r.load() {
		if lease.SameNode(rule.Tenants, tenants) && matchesAny(rule.Nodes, node) {
			return Refusef("%s.nodes reserves the node name %s for identity tokens; choose another name, or write an identity token into join_token_file", rule.path, node)
		}
	}
	return nil
}

// Identity is the holder of an identity token, and what its rule grants.
type Identity struct {
	Issuer, Subject string // as the issuer wrote them
	Rule            string // path in the configuration
	Tenants         []string
	CertificateLife time.Duration
}

// How far a token got with a rule. The rule that it got furthest with explains the refusal.
const (
	failedIssuer = iota
	failedSignature
	failedFetch
	failedTime
	failedAudience
	failedClaims // plus the number of claims that matched
	failedOwner  = 1 << 29
	failedName   = 1 << 30
)

// Verify returns what the first rule that accepts the token under this node name grants. It fails
// with *RefusedError or ErrKeysUnavailable. It may block for fetchTimeout for each issuer.
func (r *Rules) Verify(ctx context.Context, text, node string) (Identity, error) {
	rules := r.load()
	if len(rules) == 0 {
		return Identity{}, refuseToken(false, "the authority has no rule for identity tokens; add one under join in its configuration, or use a join token")
	}
	t, ok := parseIdentityToken(text)
	if !ok {
		return Identity{}, refuseToken(false, "it is not a JWT of at most 32 kB that is signed with RSA, ECDSA or Ed25519; write only the token into join_token_file")
	}
	furthest := failedIssuer
	refusal := refuseToken(false, fmt.Sprintf("no rule has its issuer %.300q; add one under join in the authority's configuration", t.standard.Issuer))
	for _, rule := range rules {
		if rule.Issuer != "" && rule.Issuer != t.standard.Issuer {
			continue
		}
		stage, err := r.checkToken(ctx, rule, t, node)
		if err == nil {
			return Identity{
				Issuer:          t.standard.Issuer,
				Subject:         t.standard.Subject,
				Rule:            rule.path,
				Tenants:         slices.Compact(slices.Sorted(slices.Values(rule.Tenants))),
				CertificateLife: cmp.Or(rule.CertificateLife, defaultLife),
			}, nil
		}
		if stage > furthest {
			furthest, refusal = stage, err
		}
	}
	return Identity{}, refusal
}

func (r *Rules) checkToken(ctx context.Context, rule loadedRule, t identityToken, node string) (stage int, err error) {
	keys, err := r.loadKeys(ctx, rule, t.keyID())
	if err != nil {
		return failedFetch, fmt.Errorf("%w of %s; try again, or see the authority's log for the cause", ErrKeysUnavailable, rule.path)
	}
	if !t.isSignedBy(keys) {
		advice := "request a new token"
		if rule.KeysFile != "" {
			advice = "if the issuer has a new key, update keys_file"
		}
		return failedSignature, refuseToken(false, fmt.Sprintf("no key of %s verifies its signature (issuer %.300q, key id %.100q); %s", rule.path, t.standard.Issuer, t.keyID(), advice))
	}
	if problem := t.timeProblem(r.clock.Now()); problem != "" {
		return failedTime, refuseToken(true, problem)
	}
	if !t.standard.Audience.Contains(rule.Audience) {
		return failedAudience, refuseToken(true, fmt.Sprintf("its audience is %s; request a token for the audience in %s.audience of the authority's configuration", quoteValues(t.standard.Audience), rule.path))
	}
	if problem, matched := t.claimProblem(rule.Rule, rule.path); problem != "" {
		return failedClaims + matched, refuseToken(true, problem)
	}
	if err := rule.checkFixesOwner(t.standard.Issuer); err != nil { // a rule with keys_file may name no issuer
		return failedOwner, refuseToken(true, fmt.Sprintf("%s.claims: %v", rule.path, err))
	}
	if problem := t.nameProblem(rule.Rule, rule.path, node); problem != "" {
		return failedName, refuseToken(true, problem)
	}
	return 0, nil
}

// loadKeys logs why it fails: the cause may name files and hosts, and is not for the caller.
func (r *Rules) loadKeys(ctx context.Context, rule loadedRule, id string) ([]jose.JSONWebKey, error) {
	if rule.cache != nil {
		return rule.cache.keysFor(ctx, id)
	}
	keys, err := readKeysFile(rule.KeysFile)
	if err != nil {
		r.log.Warn("the keys of an issuer cannot be read", zap.String("field", rule.path+".keys_file"), zap.Error(err))
	}
	return keys, err
}

func refuseToken(signed bool, why string) error {
	return &RefusedError{Text: "the identity token is rejected: " + why, Signed: signed}
}

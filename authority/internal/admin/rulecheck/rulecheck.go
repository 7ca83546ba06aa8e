package rulecheck

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/quota"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// FindInPolicy adds what has no effect in a policy to p. maxTTL is timing.max_ttl.
func FindInPolicy(p *conffile.Problems, c policy.Config, maxTTL time.Duration) {
	var rules, operations []rule
	for i, r := range c.Rules {
		at := policy.RulePath(i)
		p.Add(at+".match", scope.CheckMatchable(r.Match))
		if r.MaxTTL > maxTTL {
			p.Addf(at+".max_ttl", "%s: has no effect above timing.max_ttl %s; raise that too", r.MaxTTL, maxTTL)
		}
		p.Add(at+".delegate", checkDelegation(c, r))
		rules = append(rules, rule{path: at, pattern: r.Match, keys: listSetKeys(r)})
	}
	for i, r := range c.Operations {
		at := fmt.Sprintf("policy.operations[%d]", i)
		p.Add(at+".match", checkOperationPattern(r.Match))
		operations = append(operations, rule{path: at, pattern: r.Match, keys: listSetKeys(r)})
	}
	findOverridden(p, rules)
	findOverridden(p, operations)
	FindUnmatchable(p, "policy.scopes", c.Scopes)
}

// checkDelegation fails if other rules forbid the delegation that r allows. It tries one scope of its pattern.
func checkDelegation(c policy.Config, r policy.Rule) error {
	if r.Delegate == nil {
		return nil
	}
	s, err := scope.Parse(strings.ReplaceAll(r.Match, "*", "x"))
	if err != nil { // the pattern covers several kinds
		return nil
	}
	if p := c.Find(s).Policy; p.Delegate > 0 && !p.AllowsDelegation(s) {
		return fmt.Errorf("%s: has no effect on %s, because of the requirement, mode, on_unclean_end, max_hold, confirm or confine of another rule; narrow that rule", p.Delegate, s)
	}
	return nil
}

// FindInQuotas adds the quotas that have no effect to p.
func FindInQuotas(p *conffile.Problems, c quota.Config) {
	find := func(list string, quotas []quota.Rule) {
		var rules []rule
		for i, r := range quotas { // the last rule that matches decides alone
			rules = append(rules, rule{path: fmt.Sprintf("quotas.%s[%d]", list, i), pattern: r.Match, keys: []string{"match"}})
		}
		findOverridden(p, rules)
	}
	find("tenants", c.Tenants)
	find("nodes", c.Nodes)
}

// FindUnmatchable adds the patterns that match no scope to p, for a list whose patterns are read with
// scope.ParsePattern.
func FindUnmatchable(p *conffile.Problems, path string, patterns []string) {
	for _, text := range patterns {
		if pattern, err := scope.ParsePattern(text); err == nil { // an error makes the configuration invalid
			p.Add(path, scope.CheckMatchable(pattern.String()))
		}
	}
}

// checkOperationPattern fails if a pattern matches no tenant/operation. Its first * may stand for the slash.
func checkOperationPattern(pattern string) error {
	if !strings.Contains(pattern, "/") {
		pattern = strings.Replace(pattern, "*", "*/*", 1)
	}
	tenant, operation, _ := strings.Cut(strings.ReplaceAll(pattern, "*", "x"), "/")
	if err := (idempotency.Name{Tenant: tenant, Operation: operation, Subject: "x", Key: "x"}).Check(); err != nil {
		return fmt.Errorf("matches nothing: with x for each *, %w", err)
	}
	return nil
}

// listSetKeys returns the keys to which a rule gives a value.
func listSetKeys(r any) (keys []string) {
	for field, value := range reflect.ValueOf(r).Fields() {
		key := field.Tag.Get("config")
		if key == "capacity" || key == "max_parallel" {
			key = "requirement" // each of the three replaces the others
		}
		isPolicyKey := key != "match" && key != "why"
		if isPolicyKey && !value.IsZero() && !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}

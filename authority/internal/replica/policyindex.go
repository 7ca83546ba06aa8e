package replica

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/patternindex"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// policyIndex gives the results of its configuration without a look at the entries for other names. It never changes.
type policyIndex struct {
	config     policy.Config
	rules      *patternindex.Index
	operations *patternindex.Index
	listed     map[string]*patternindex.Index // the entries of policy.scopes, by tenant
}

func newPolicyIndex(c policy.Config) *policyIndex {
	x := &policyIndex{
		config:     c,
		rules:      patternindex.NewFunc(c.Rules, func(r policy.Rule) string { return r.Match }),
		operations: patternindex.NewFunc(c.Operations, func(r policy.OperationRule) string { return r.Match }),
		listed:     map[string]*patternindex.Index{},
	}
	byTenant := map[string][]string{}
	for _, entry := range c.Scopes {
		tenant, _, _ := strings.Cut(entry, "/")
		byTenant[tenant] = append(byTenant[tenant], entry)
	}
	for tenant, entries := range byTenant {
		x.listed[tenant] = patternindex.New(entries)
	}
	return x
}

func (x *policyIndex) findPolicy(s scope.Scope) policy.Found {
	text := s.String()
	f := x.config.ApplyRules(s.Kind(), x.rules.Find(text))
	if s.Kind() == scope.Device {
		own, hasEntries := x.listed[s.Tenant()]
		f.Policy.IsListedDevice = hasEntries && own.Matches(text)
		f.Policy.IsListedByName = f.Policy.IsListedDevice && slices.Contains(x.config.Scopes, text)
	}
	return f
}

func (x *policyIndex) findOperationPolicy(tenant, operation string) idempotency.Policy {
	return x.config.ApplyOperations(x.operations.Find(tenant + "/" + operation))
}

// checkListed reads the whole list only for a rejection, which suggests an entry, or for a pattern that no entry covers.
func (x *policyIndex) checkListed(pattern string, mayShow func(entry string) bool) error {
	tenant, _, _ := strings.Cut(pattern, "/")
	own, hasEntries := x.listed[tenant]
	if !hasEntries || own.Matches(pattern) {
		return nil
	}
	return x.config.CheckListed(pattern, mayShow)
}

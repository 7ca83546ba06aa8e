package quota

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/patternindex"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Config is the section quotas of a configuration.
type Config struct {
	Tenants []Rule `config:"tenants"` // limits for each tenant
	Nodes   []Rule `config:"nodes"`   // limits for each node
}

// Rule limits each tenant or node whose name matches. The last rule that matches decides alone.
// A nil field sets no limit.
type Rule struct {
	Match      string   `config:"match"`       // name of a tenant or node, with `*` for any characters; required
	MaxLeases  *int     `config:"max_leases"`  // maximum number of leases, held or waited for; default: no limit
	MaxWaiting *int     `config:"max_waiting"` // maximum number of waiting requests; default: no limit
	Rate       *float64 `config:"rate"`        // requests for scopes per second, at each replica; default: no limit
	Burst      *int     `config:"burst"`       // requests that may arrive at once; default: `rate`, rounded up
}

// Bounds of a rule.
const (
	minRate  = 0.001
	maxRate  = 1_000_000
	maxBurst = 1_000_000
)

// Problems lists what is wrong, by paths such as quotas.tenants[0].rate.
func (c Config) Problems() []access.Problem {
	var out []access.Problem
	check := func(list string, rules []Rule, checkMatch func(string) string) {
		for i, r := range rules {
			add := func(field, problem string) {
				if problem != "" {
					out = append(out, access.Problem{Path: fmt.Sprintf("quotas.%s[%d].%s", list, i, field), Text: problem})
				}
			}
			add("match", checkMatch(r.Match))
			add(r.firstInvalidField())
		}
	}
	check("tenants", c.Tenants, checkTenantPattern)
	check("nodes", c.Nodes, access.CheckNodePattern)
	return out
}

func checkTenantPattern(pattern string) (problem string) {
	if scope.CheckTenant(strings.ReplaceAll(pattern, "*", "x")) != nil {
		return fmt.Sprintf("%q: must be the name of a tenant, with * for any run of characters", pattern)
	}
	return ""
}

func (r Rule) firstInvalidField() (field, problem string) {
	switch {
	case r.MaxLeases != nil && *r.MaxLeases < 0:
		return "max_leases", fmt.Sprintf("%d: must not be negative", *r.MaxLeases)
	case r.MaxWaiting != nil && *r.MaxWaiting < 0:
		return "max_waiting", fmt.Sprintf("%d: must not be negative", *r.MaxWaiting)
	case r.Rate != nil && !(*r.Rate >= minRate && *r.Rate <= maxRate):
		return "rate", fmt.Sprintf("%g: must be %g to %d requests a second", *r.Rate, minRate, maxRate)
	case r.Burst != nil && r.Rate == nil:
		return "burst", fmt.Sprintf("%d: needs a rate beside it", *r.Burst)
	case r.Burst != nil && (*r.Burst < 1 || *r.Burst > maxBurst):
		return "burst", fmt.Sprintf("%d: must be 1 to %d", *r.Burst, maxBurst)
	}
	return "", ""
}

func (r Rule) burst() int {
	if r.Burst != nil {
		return *r.Burst
	}
	return int(math.Ceil(*r.Rate))
}

// hasCountQuotas reports whether any rule needs to know what is held.
func (c Config) hasCountQuotas() bool {
	return slices.ContainsFunc(slices.Concat(c.Tenants, c.Nodes), func(r Rule) bool { return r.MaxLeases != nil || r.MaxWaiting != nil })
}

// ruleList is the rules for tenants or for nodes, with the index of their patterns.
type ruleList struct {
	rules []Rule
	index *patternindex.Index
}

func newRuleList(rules []Rule) ruleList {
	return ruleList{rules: rules, index: patternindex.NewFunc(rules, func(r Rule) string { return r.Match })}
}

// findRule returns the last rule that matches, or one without limits.
func (l ruleList) findRule(name string) Rule {
	matching := l.index.Find(name)
	if len(matching) == 0 {
		return Rule{}
	}
	return l.rules[matching[len(matching)-1]]
}

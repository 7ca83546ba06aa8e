package replica

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Policies are those in force, within the timing: sidecars build their budget on its lock delay,
// and no session lives longer than its longest ttl. They are safe for concurrent use.
type Policies struct {
	current      atomic.Pointer[policyIndex]
	timing       Timing
	hasDelegated atomic.Bool
}

// NewPolicies does not check c: PolicyProblems does.
func NewPolicies(c policy.Config, t Timing) *Policies {
	p := &Policies{timing: t}
	p.storeConfig(c)
	return p
}

func (p *Policies) storeConfig(c policy.Config) {
	if slices.ContainsFunc(c.Rules, func(r policy.Rule) bool { return r.Delegate != nil }) {
		p.hasDelegated.Store(true)
	}
	p.current.Store(newPolicyIndex(c))
}

func (p *Policies) HasDelegated() bool { return p.hasDelegated.Load() }

func (p *Policies) Find(s scope.Scope) policy.Found {
	f := p.current.Load().findPolicy(s)
	if f.Policy.LockDelay < p.timing.LockDelay {
		f.Policy.LockDelay, f.From["lock_delay"] = p.timing.LockDelay, "timing.lock_delay"
	}
	if f.Policy.MaxTTL > p.timing.MaxTTL {
		f.Policy.MaxTTL, f.From["max_ttl"] = p.timing.MaxTTL, "timing.max_ttl"
	}
	return f
}

func (p *Policies) Operation(tenant, operation string) idempotency.Policy {
	return p.current.Load().findOperationPolicy(tenant, operation)
}

// Rules implements coordinator.Policies. The caller must not change them.
func (p *Policies) Rules() []policy.Rule { return p.current.Load().config.Rules }

func (p *Policies) CheckListed(pattern string, mayShow func(entry string) bool) error {
	return p.current.Load().checkListed(pattern, mayShow)
}

func (p *Policies) ListsByName(s scope.Scope) bool {
	return slices.Contains(p.current.Load().config.Scopes, s.String())
}

func (p *Policies) LongestDelay() time.Duration {
	longest := p.timing.LockDelay
	for _, r := range p.Rules() {
		longest = max(longest, r.LockDelay)
	}
	return longest
}

// Of is Find without the origin of each value.
func (p *Policies) Of(s scope.Scope) lease.Policy { return p.Find(s).Policy }

// Replace puts c in force unless something is wrong with it. The timing stays:
// sidecars received it when they connected.
func (p *Policies) Replace(c policy.Config) []policy.Problem {
	if wrong := PolicyProblems(c, p.timing); len(wrong) > 0 {
		return wrong
	}
	p.storeConfig(c)
	return nil
}

// PolicyProblems lists what is wrong with the policies as such, and with what
// sessions may have.
func PolicyProblems(c policy.Config, t Timing) []policy.Problem {
	var out []policy.Problem
	for _, p := range c.Problems() {
		out = append(out, policy.Problem{Path: "policy." + p.Path, Text: p.Text})
	}
	for i, entry := range c.All() {
		at := "policy." + entry.Path
		if least := entry.Policy.MinTTL; least > t.MaxTTL {
			out = append(out, policy.Problem{Path: at + ".min_ttl", Text: fmt.Sprintf("%s: must not be above timing.max_ttl %s: no session could take such a scope", least, t.MaxTTL)})
		}
		if delay := c.Rules[i].LockDelay; delay != 0 && delay < t.LockDelay { // without one, a rule has at least that of timing
			out = append(out, policy.Problem{Path: at + ".lock_delay", Text: fmt.Sprintf("%s: must not be below timing.lock_delay %s, which sidecars build their budget on", delay, t.LockDelay)})
		}
	}
	return out
}

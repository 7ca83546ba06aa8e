package authority

import (
	"sync/atomic"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// policies are those in force: a reload replaces them while everybody asks.
type policies struct{ now atomic.Pointer[bounded] }

var _ coordinator.Policies = (*policies)(nil)

func newPolicies(c policy.Config, t TimingConfig) *policies {
	p := &policies{}
	p.now.Store(&bounded{c, t})
	return p
}

// Find implements coordinator.Policies.
func (p *policies) Find(s scope.Scope) policy.Found { return p.now.Load().find(s) }

// Operation implements coordinator.Policies.
func (p *policies) Operation(tenant, operation string) idempotency.Policy {
	return p.now.Load().policies.Operation(tenant, operation)
}

// of is Find without where it is from.
func (p *policies) of(s scope.Scope) lease.Policy { return p.now.Load().of(s) }

// replace puts c in force unless something is wrong with it. The timing stays:
// sidecars were told of it when they connected.
func (p *policies) replace(c policy.Config) []policy.Problem {
	t := p.now.Load().timing
	if wrong := policyProblems(c, t); len(wrong) > 0 {
		return wrong
	}
	p.now.Store(&bounded{c, t})
	return nil
}

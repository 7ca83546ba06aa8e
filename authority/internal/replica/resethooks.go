package replica

import (
	"github.com/forgeyard/concurrency/authority/internal/fleet/resethooks"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

// PoliciesWithHooks adds to the configured policies what the nodes have declared about their reset hooks.
type PoliciesWithHooks struct {
	*Policies
	Hooks *resethooks.Registry
}

// Find implements coordinator.Policies.
func (p PoliciesWithHooks) Find(s scope.Scope) policy.Found {
	f := p.Policies.Find(s)
	if f.UsesResetHook() { // checked first, because the lookup takes a lock
		f.AddResetHook(p.Hooks.FindKind(s))
	}
	return f
}

// Of is Find without the origin of each value.
func (p PoliciesWithHooks) Of(s scope.Scope) lease.Policy { return p.Find(s).Policy }

package site

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// HookedAccount has a reset hook, although its kind is free.
const HookedAccount = Tenant + "/test-account:hooked"

// findJudgedPolicy returns the policy that users can rely on. A story that uses HookedAccount declares its hook first.
func (s *Site) findJudgedPolicy(of scope.Scope) lease.Policy {
	found := s.policy.Find(of)
	if _, isNamed := found.From["on_unclean_end"]; of.String() == HookedAccount && !isNamed {
		found.Policy.ResetsFreeScope = true
	}
	return found.Policy
}

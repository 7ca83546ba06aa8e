package nodes

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

// checkConfined refuses work that is not confined on a scope whose policy requires it. Reset hooks and
// reconcilers have to inspect the service itself, and get only scopes that are closed.
func checkConfined(r Acquisition, found policy.Resolution) error {
	if r.Confined || r.Purpose != lease.Work {
		return nil
	}
	for _, d := range found.Scopes {
		if rule, required := d.Why["confine"]; required {
			return &policy.InvalidError{Field: "scope", Value: d.Scope.String(), Allowed: "is only for confined jobs (" + rule + "). " +
				"Start the job with `forgeyard run --confine`; `forgeyard acquire` and other clients work inside such a run. If the job has that flag, upgrade its sidecar"}
		}
	}
	return nil
}

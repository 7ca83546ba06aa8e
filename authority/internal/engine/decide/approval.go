package decide

import (
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// ForceReleaseWithApproval is ForceRelease under a policy that may need a second operator's
// approval. requests are the audit lines of earlier requests for the scope. They may be read before
// the transaction: a line never changes, and the rule checks under the lock whether it still applies.
func ForceReleaseWithApproval(s scope.Scope, r lease.ForceReleaseRequest, requests []lease.Audit) Action {
	a := ForceRelease(s, r)
	a.rule = func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
		return lease.ForceReleaseByPeople(f, p, c, r, requests)
	}
	return a
}

package policy

import (
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/scope"
)

// OperationRule changes how operations treat their idempotency keys. Empty fields
// leave what was there.
type OperationRule struct {
	Match       string                `config:"match"`        // `tenant/operation`, with `*` for any characters; required
	Why         string                `config:"why"`          // reason for the rule, shown to users
	Retention   time.Duration         `config:"retention"`    // minimum time for which the outcome of a key is kept, 1m to 9600h
	RetryFailed *bool                 `config:"retry_failed"` // whether a retry executes a failed request again; default: if the caller asks
	OnDuplicate idempotency.Duplicate `config:"on_duplicate"` // whether a retry gets the first outcome or is rejected
}

// Operation is how an operation of a tenant treats its keys; later rules override
// earlier ones.
func (c Config) Operation(tenant, operation string) idempotency.Policy {
	var matching []int
	for i, r := range c.Operations {
		if scope.Match(r.Match, tenant+"/"+operation) {
			matching = append(matching, i)
		}
	}
	return c.ApplyOperations(matching)
}

// ApplyOperations is Operation for a caller that knows which rules match. It takes their positions in
// Operations, in ascending order.
func (c Config) ApplyOperations(positions []int) idempotency.Policy {
	p := idempotency.DefaultPolicy()
	for _, i := range positions {
		p = c.Operations[i].applyTo(p)
	}
	return p
}

func (r OperationRule) applyTo(p idempotency.Policy) idempotency.Policy {
	if r.Retention != 0 {
		p.Retention = r.Retention
	}
	if r.RetryFailed != nil {
		p.RetryFailed, p.ForbidRetry = *r.RetryFailed, !*r.RetryFailed
	}
	if r.OnDuplicate != "" {
		p.OnDuplicate = r.OnDuplicate
	}
	return p
}

func (r OperationRule) findProblems() []Problem {
	var out problemList
	_, operation, whole := strings.Cut(r.Match, "/")
	out.addUnless(whole && operation != "" || strings.Contains(r.Match, "*"), "match", "%q: must read tenant/operation, with * for any run of characters", r.Match)
	out.addUnless(r.Retention == 0 || r.Retention >= idempotency.MinRetention && r.Retention <= idempotency.MaxRetention,
		"retention", "%s: must be %s to %s", r.Retention, idempotency.MinRetention, idempotency.MaxRetention)
	checkOneOf(&out, "on_duplicate", r.OnDuplicate, idempotency.Attach, idempotency.Reject)
	return out
}

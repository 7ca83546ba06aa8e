package operator

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

// Preview is a request for which a user wants to see the decision.
type Preview struct {
	Scopes    []string
	Operation lease.Operation
	Mode      lease.Mode
	Priority  int
}

// Preview decides what the request would get, and why, and asks for nothing. The
// scopes need not have been used.
func (c *Coordinator) Preview(_ context.Context, p access.Person, r Preview) (policy.Resolution, error) {
	if err := checkReadRole(p); err != nil {
		return policy.Resolution{}, err
	}
	if err := input.CheckOptionalName("operation", string(r.Operation)); err != nil {
		return policy.Resolution{}, err
	}
	wanted := policy.Request{Operation: r.Operation, Mode: r.Mode, Priority: r.Priority}
	for i, text := range r.Scopes {
		s, err := input.ParseScope(fmt.Sprintf("scopes[%d]", i), text)
		if err != nil {
			return policy.Resolution{}, err
		}
		if !p.Reads(s) {
			return policy.Resolution{}, fmt.Errorf("scope %s: %w: you cannot see it", s, coordinator.ErrNotFound)
		}
		if err := c.core.CheckOwnedHere(s); err != nil {
			return policy.Resolution{}, err
		}
		wanted.Asks = append(wanted.Asks, policy.Ask{Scope: s})
	}
	found, err := policy.Resolve(c.cfg.Policies.Find, wanted)
	mayRead := func(entry string) bool { return p.MayOn(access.Read, entry) == nil }
	for _, a := range wanted.Asks {
		err = cmp.Or(err, c.core.CheckScopeListed(a.Scope, mayRead))
	}
	return found, translatePolicyError(err)
}

// translatePolicyError turns the rejection by a policy into an error of the input.
func translatePolicyError(err error) error {
	if invalid, ok := errors.AsType[*policy.InvalidError](err); ok {
		return &input.Error{Field: invalid.Field, Value: input.Clip(invalid.Value), Problem: invalid.Allowed}
	}
	return err
}

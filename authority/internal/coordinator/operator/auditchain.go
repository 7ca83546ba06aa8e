package operator

import (
	"context"
	"errors"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/internal/audit"
	"github.com/forgeyard/concurrency/authority/internal/audit/chain"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/page"
)

// AuditChain tells how far the audit log is chained, and what the last verification of this
// replica has found. It reads two rows. Nothing in it names a scope.
func (c *Coordinator) AuditChain(ctx context.Context, p access.Person) (audit.State, error) {
	if err := checkReadRole(p); err != nil {
		return audit.State{}, err
	}
	return c.core.AuditLog().State(ctx)
}

// Verified is one step of a verification.
type Verified struct {
	audit.Verification
	Next  string // token of the next step; empty: this was the last one
	Chain audit.State
}

// VerifyAudit compares the next part of the audit log with its chain. token is empty at the start.
// head is one that the user has kept, or empty. It reads the lines of all tenants, so it needs
// the role Read on all of them.
func (c *Coordinator) VerifyAudit(ctx context.Context, p access.Person, head, token string) (Verified, error) {
	if err := p.MayOn(access.Read, access.AllTenants); err != nil {
		return Verified{}, err
	}
	kept, ok := chain.ParseHead(head)
	if head != "" && !ok {
		return Verified{}, &input.Error{Field: "head", Value: input.Clip(head), Problem: "must read number:hash with 12 to 32 hexadecimal digits, as `audit verify` prints it"}
	}
	list := page.Named("audit-verify", head)
	from, err := page.After[chain.Position](list, token)
	if err != nil {
		return Verified{}, err
	}
	var out Verified
	out.Verification, err = c.core.AuditLog().Verify(ctx, from, kept)
	if errors.Is(err, audit.ErrHeadLapsed) {
		err = &input.Error{Field: "head", Value: head, Problem: "names a link that was deleted; give a newer head, or verify without one to learn whether its retention was over"}
	}
	if err != nil {
		return Verified{}, err
	}
	if !out.Done {
		out.Next = list.Token(out.Position)
	}
	out.Chain, err = c.core.AuditLog().State(ctx)
	return out, err
}

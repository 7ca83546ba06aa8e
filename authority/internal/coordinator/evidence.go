package coordinator

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Finding is what a reconciler saw.
type Finding struct {
	Resolutions []lease.Resolution
	Reopen      bool
	Seen        string   // of the whole, with Reopen
	Without     []string // silent nodes that an operator does not wait for, with Reopen
	Reason      string   // for Without
}

// AddSilentNodes adds to a reopening the nodes that have not reported since a data loss.
func (c *Core) AddSilentNodes(ctx context.Context, s scope.Scope, r *lease.ResolveRequest) error {
	if !r.Reopen {
		return nil
	}
	view, err := c.cfg.Store.Scope(ctx, s)
	if err != nil {
		return err
	}
	r.ForgottenAt = view.Record.ForgottenAt
	r.Silent, err = c.SilentNodes(ctx, view.Record)
	return err
}

// Left is what a scope's former holders left behind.
type Left struct {
	Record    lease.Record
	Holder    *lease.Lease // its present holder, for example the reconciler
	Unsettled []lease.Lease
	Effects   []lease.Evidence // open and unknown ones of Unsettled first
	Silent    []string         // nodes that have not reported what they left since a data loss
	MayCheck  bool             // the check of a job may reopen the scope
}

// Complete reports whether every node has reported all that it left.
func (l Left) Complete() bool {
	return len(l.Silent) == 0 && !slices.ContainsFunc(l.Unsettled, func(u lease.Lease) bool { return !u.Accounted && !u.Confirm })
}

// Left reads what the former holders of a scope left behind.
func (c *Core) Left(ctx context.Context, view store.ScopeView) (Left, error) {
	l := Left{Record: view.Record}
	if len(view.Leases) > 0 {
		l.Holder = &view.Leases[0]
	}
	var err error
	if l.Unsettled, err = c.cfg.Store.Unsettled(ctx, view.Record.Scope, MaxRows); err != nil {
		return Left{}, fmt.Errorf("read unsettled leases: %w", err)
	}
	if l.Effects, err = c.cfg.Store.Effects(ctx, view.Record.Scope, input.MaxEffects); err != nil {
		return Left{}, fmt.Errorf("read effects: %w", err)
	}
	if l.Silent, err = c.SilentNodes(ctx, l.Record); err != nil {
		return Left{}, err
	}
	l.MayCheck = c.Facts(c.cfg.Engine.StoreNow()).MayCheck(c.cfg.Policies.Find(l.Record.Scope).Policy, l.Record, l.Unsettled, len(l.Silent) > 0)
	return l, nil
}

// CheckFinding refuses a finding that is empty or malformed.
func CheckFinding(f Finding) error {
	if len(f.Resolutions) == 0 && !f.Reopen {
		return &input.Error{Field: "resolutions", Problem: "must name at least one effect, or reopen must be set"}
	}
	if len(f.Resolutions) > input.MaxEffects {
		return &input.Error{Field: "resolutions", Value: fmt.Sprint(len(f.Resolutions)), Problem: fmt.Sprintf("must be at most %d", input.MaxEffects)}
	}
	for i, r := range f.Resolutions {
		if err := input.CheckText(fmt.Sprintf("resolutions[%d].seen", i), r.Seen, input.MaxReason); err != nil {
			return err
		}
	}
	if len(f.Without) > 0 {
		if err := input.CheckText("without_reason", f.Reason, input.MaxReason); err != nil {
			return err
		}
	}
	if f.Reopen {
		return input.CheckText("seen", f.Seen, input.MaxReason)
	}
	return nil
}

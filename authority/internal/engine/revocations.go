package engine

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/internal/engine/recovery"
	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/authority/internal/fullstore"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
)

// ChangeNode is store.Fleet.ChangeNode, and keeps the decision for a recovery. If From equals To it keeps
// the stored decision, because the response to that one may have been lost.
func (e *Engine) ChangeNode(ctx context.Context, c store.NodeChange) error {
	if e.restrictions == nil {
		if c.From == c.To {
			return nil
		}
		return e.store.ChangeNode(ctx, c)
	}
	g := e.highestGeneration()
	round, _ := e.restrictions.checkMerged() // a merge orders its decisions with this one
	before, err := e.readNode(ctx, c)
	if err != nil {
		return err
	}
	repeatsRefusal := c.From == c.To && c.To != store.NodeAdmitted
	if repeatsRefusal {
		isCurrent, err := e.isReadCurrent(ctx, g)
		if err != nil {
			return err
		}
		if !isCurrent {
			return fmt.Errorf("%w: the database may have lost data since it was read", store.ErrConflict)
		}
	}
	// A late replica may know that the node was admitted after the stored decision, so this one needs a time of its own.
	repeatsOldRefusal := repeatsRefusal && before.ChangedAt.Before(e.History().LostAt)
	after := before
	if c.From != c.To || repeatsOldRefusal {
		if err := e.store.ChangeNode(ctx, c); err != nil {
			return err
		}
		after, err = e.readNode(ctx, c)
		if err != nil {
			return err
		}
	}
	if after.State != c.To {
		return fmt.Errorf("%w: node %s is not %q any more", store.ErrConflict, c.Name, c.To)
	}
	if after.ChangedAt.IsZero() { // no operator has ever decided about it
		return nil
	}
	e.restrictions.learnRows(round, restriction.Rows{Nodes: []store.Node{before}}, restriction.Rows{Nodes: []store.Node{after}})
	return e.logNodeDecision(g, after)
}

// readNode returns the zero value if the node has no row.
func (e *Engine) readNode(ctx context.Context, c store.NodeChange) (store.Node, error) {
	named, err := e.store.Named(ctx, c.Name)
	if i := slices.IndexFunc(named, func(n store.Node) bool { return n.Of(c.Tenants) }); i >= 0 {
		return named[i], err
	}
	return store.Node{}, err
}

// logNodeDecision keeps a stored decision for the recovery from a failover.
func (e *Engine) logNodeDecision(g epoch.Generation, n store.Node) error {
	change := store.NodeChange{Name: n.Name, Tenants: n.Tenants, To: n.State, By: n.ChangedBy, Reason: n.Reason}
	decision := recovery.NodeDecision{NodeChange: change, At: n.ChangedAt}
	return e.members.writeLog(g, func() { e.members.log.RecordNodeDecision(decision, e.opts.Clock.Boot()) })
}

// replayRemoval rejects the certificates from before a removal that a failover has lost, when a later
// decision has replaced it.
func (e *Engine) replayRemoval(ctx context.Context, d recovery.NodeDecision) error {
	before, err := e.readNode(ctx, d.NodeChange)
	if err != nil || before.Name == "" {
		return err
	}
	after := before
	after.AdmitFrom = restriction.AdmitFromAfterRemoval(before, d.At)
	if after.AdmitFrom.Equal(before.AdmitFrom) {
		return nil
	}
	removedAt := d.At.UTC().Format(time.RFC3339)
	reason := fmt.Sprintf("the node was removed by %s on %s, so its earlier certificates stay rejected", d.By, removedAt)
	line := lease.Audit{Actor: lease.Authority, Action: restriction.ActionRestored, Node: d.Name, Reason: reason}
	return e.store.PutNodeDecision(ctx, before, after, line)
}

// mergeNode writes a decision, and returns the actions that end the sessions which it forbids.
func (e *Engine) mergeNode(ctx context.Context, n restriction.Node, named []store.Node) (actions []decide.Action, _ error) {
	for _, u := range restriction.MergeNode(n, named) {
		if err := e.writeNodeUpdate(ctx, u); err != nil {
			return nil, err
		}
		if row := u.After; row.State != store.NodeAdmitted {
			revocation := lease.RevokeRequest{Node: row.Name, Tenants: row.Tenants, Actor: row.ChangedBy, Reason: row.Reason}
			actions = append(actions, decide.MergeRevocation(revocation))
		}
	}
	return actions, nil
}

func (e *Engine) writeNodeUpdate(ctx context.Context, u restriction.NodeUpdate) error {
	if u.Audit == nil {
		return nil
	}
	g := e.highestGeneration()
	if err := e.store.PutNodeDecision(ctx, u.Before, u.After, *u.Audit); err != nil {
		return err
	}
	return e.logNodeDecision(g, u.After)
}

// SpendJoinToken is store.Fleet.SpendJoinToken, and keeps the use as a restriction. It fails during a recovery,
// because a replica that has yet to check in may know that the token is revoked.
func (e *Engine) SpendJoinToken(ctx context.Context, hash [32]byte) (store.JoinToken, error) {
	k, g := e.restrictions, e.highestGeneration()
	if k == nil {
		return e.store.SpendJoinToken(ctx, hash)
	}
	// The last check suffices for safety, but a refusal there costs a use.
	if err := e.checkNothingToRecover(ctx, g); err != nil {
		return store.JoinToken{}, err
	}
	round, _ := k.checkMerged() // only the fact about this token has to come first
	if known := k.findJoinToken(hash); known != nil {
		if err := e.mergeJoinToken(ctx, *known); err != nil {
			return store.JoinToken{}, err
		}
	}
	spent, err := e.store.SpendJoinToken(ctx, hash)
	if err != nil {
		return store.JoinToken{}, err
	}
	k.learnJoinToken(round, restriction.NewJoinToken(spent))
	if err := e.checkNothingToRecover(ctx, g); err != nil {
		return store.JoinToken{}, err
	}
	return spent, nil
}

// RevokeJoinToken is store.Fleet.DropJoinToken, and keeps the revocation as a restriction.
func (e *Engine) RevokeJoinToken(ctx context.Context, t store.JoinToken) error {
	k, g := e.restrictions, e.highestGeneration()
	round, _ := k.checkMerged() // a revocation needs no order
	if err := e.store.DropJoinToken(ctx, t.Hash); err != nil {
		return err
	}
	if k == nil {
		return nil
	}
	revoked := restriction.NewJoinToken(t).Revoke()
	k.learnJoinToken(round, revoked)
	if e.members.checkLogOpen(g) != nil { // the replica may have checked in without it
		return e.mergeJoinToken(ctx, revoked)
	}
	return nil
}

func (k *restrictions) findJoinToken(hash [32]byte) *restriction.JoinToken {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.known.FindJoinToken(hash)
}

func (k *restrictions) learnJoinToken(round uint64, t restriction.JoinToken) {
	k.learnRows(round, restriction.Rows{JoinTokens: []restriction.JoinToken{t}})
}

// mergeJoinTokens writes the uses and revocations that the database lacks. It returns the rows from before.
func (e *Engine) mergeJoinTokens(ctx context.Context) ([]store.JoinToken, error) {
	stored, err := e.store.JoinTokens(ctx)
	if err != nil {
		return nil, fmt.Errorf("list the join tokens: %w", err)
	}
	k := e.restrictions
	k.mu.Lock()
	lost := k.known.ListLostJoinTokens(stored)
	k.mu.Unlock()
	for _, t := range lost {
		if err := e.mergeJoinToken(ctx, t); err != nil {
			return nil, err
		}
	}
	return stored, nil
}

// mergeJoinToken writes the limit of a token, with an audit line if that changes its row. It is idempotent.
func (e *Engine) mergeJoinToken(ctx context.Context, t restriction.JoinToken) error {
	changed, err := e.writeJoinTokenLimit(ctx, t)
	if err == nil && changed {
		err = e.store.Record(ctx, t.NewAuditLine())
	}
	if err != nil {
		return fmt.Errorf("restore the uses or the revocation of a join token: %w", err)
	}
	return nil
}

// writeJoinTokenLimit lowers the uses of a token, or deletes one that is revoked.
func (e *Engine) writeJoinTokenLimit(ctx context.Context, t restriction.JoinToken) (changed bool, _ error) {
	if t.Revoked {
		return fullstore.DeleteJoinToken(ctx, e.store, t.Hash)
	}
	return e.store.LimitJoinToken(ctx, t.Hash, t.UsesLeft)
}

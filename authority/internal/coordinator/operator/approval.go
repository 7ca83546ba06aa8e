package operator

import (
	"context"
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/internal/access"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// maxForceRequests is how many of the newest requests are read, of one scope or of all.
const maxForceRequests = 1000

// PendingForceReleases lists the force releases that wait for a second operator, the oldest first.
// Without the text of a scope it lists those of every scope that the user may read.
func (c *Coordinator) PendingForceReleases(ctx context.Context, p access.Person, text string) ([]lease.PendingForce, error) {
	if err := checkReadRole(p); err != nil {
		return nil, err
	}
	if text != "" {
		view, err := c.loadReadableScope(ctx, p, text)
		if err != nil {
			return nil, err
		}
		return c.loadPendingForces(ctx, p, view)
	}
	lines, err := c.readForceRequests(ctx, store.AuditFilter{Within: [][]string{p.Patterns(access.Read)}})
	if err != nil {
		return nil, err
	}
	byScope := map[scope.Scope][]lease.Audit{}
	for _, line := range lines {
		if s, err := scope.Parse(line.Scope); err == nil && p.Reads(s) {
			byScope[s] = append(byScope[s], line)
		}
	}
	var out []lease.PendingForce
	for s, lines := range byScope {
		view, err := c.cfg.Store.Scope(ctx, s)
		if err != nil {
			return nil, err
		}
		out = append(out, c.pendingForcesFromAudit(p, view, lines)...)
	}
	slices.SortFunc(out, func(a, b lease.PendingForce) int { return a.At.Compare(b.At) })
	return out, nil
}

func (c *Coordinator) loadPendingForces(ctx context.Context, p access.Person, view store.ScopeView) ([]lease.PendingForce, error) {
	lines, err := c.readScopeForceRequests(ctx, view.Record.Scope)
	return c.pendingForcesFromAudit(p, view, lines), err
}

func (c *Coordinator) pendingForcesFromAudit(p access.Person, view store.ScopeView, lines []lease.Audit) []lease.PendingForce {
	of := lease.Case{Scope: view.Record, Leases: view.Leases, Sessions: view.Sessions}
	out := c.core.Facts(c.StoreNow()).PendingForces(c.cfg.Policies.Find(of.Scope.Scope).Policy, of, lines)
	for i, r := range out {
		out[i].Reason = ViewOf(p).Text(r.Reason)
	}
	return out
}

// readScopeForceRequests reads nothing for a scope that one user may release.
func (c *Coordinator) readScopeForceRequests(ctx context.Context, s scope.Scope) ([]lease.Audit, error) {
	if c.cfg.Policies.Find(s).Policy.ForceReleasePeople < 2 {
		return nil, nil
	}
	return c.readForceRequests(ctx, store.AuditFilter{On: new(s.String())})
}

// readForceRequests reads the audit lines of the requests that may not have lapsed yet.
func (c *Coordinator) readForceRequests(ctx context.Context, f store.AuditFilter) ([]lease.Audit, error) {
	f.By, f.Since = store.People, c.StoreNow().Add(-lease.MaxSecondPersonWithin)
	f.Actions = []string{lease.ForceRequested, lease.ForceUnreconciledRequested}
	found, err := c.cfg.Store.FindAudit(ctx, f, nil, maxForceRequests)
	if err != nil {
		return nil, fmt.Errorf("read requests for a force release: %w", err)
	}
	lines := make([]lease.Audit, len(found))
	for i, line := range found {
		lines[i] = line.Audit
	}
	return lines, nil
}

// ScopesNeedingApproval returns the sorted names of those scopes whose force release needs two
// operators. An admin who revokes their holder's node ends their leases alone.
func (c *Coordinator) ScopesNeedingApproval(scopes []scope.Scope) (names []string) {
	for _, s := range scopes {
		if c.cfg.Policies.Find(s).Policy.ForceReleasePeople > 1 {
			names = append(names, s.String())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// adviseApproval says that a force release needs two operators, and which ones are requested.
func adviseApproval(x Explanation) []string {
	if x.Policy.ForceReleasePeople < 2 || x.Holder == nil && len(x.Forces) == 0 {
		return nil
	}
	out := []string{"A force release of this scope needs two operators."}
	for _, r := range x.Forces {
		out = append(out, fmt.Sprintf("%s has requested a force release at %s: %q. Until %s another operator can approve it: %s",
			r.Actor, formatTime(r.At), r.Reason, formatTime(r.Until), r.Command()))
	}
	return out
}

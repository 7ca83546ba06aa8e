package site

import (
	"context"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

const claimFor = time.Minute

// reconcileScope claims a closed scope, checks the provider, and reopens the scope (DESIGN 5.9).
func (p *Person) reconcileScope(ctx context.Context, r *Replica, s scope.Scope) {
	if p.waitsForSurvivors(ctx, r, s) {
		return
	}
	// The claim of an earlier visit may still hold, so the evidence says who has the scope.
	_, _, _ = r.People.Reconcile(ctx, p.who, inmemory.PersonClaim{
		CommandID: r.NewID(),
		Scope:     s.String(),
		Reason:    "on call",
		For:       claimFor,
	})
	left, err := r.People.Evidence(ctx, p.who, s.String())
	if err != nil || left.Holder == nil || left.Holder.Holder.Kind != lease.HolderPerson {
		return
	}
	var open []string
	for _, e := range left.Effects {
		if e.Unresolved() {
			open = append(open, e.Effect.ID)
		}
	}
	if p.hasty && len(open) > 0 && p.reopenScope(ctx, r, left, nil, open) {
		return
	}
	p.reopenScope(ctx, r, left, open, nil)
}

// waitsForSurvivors reports whether a node has reported processes in a closed scope. If they have ended,
// and the node has not said so, the operator opens the scope by force.
func (p *Person) waitsForSurvivors(ctx context.Context, r *Replica, s scope.Scope) bool {
	left, err := r.People.Evidence(ctx, p.who, s.String())
	if err != nil {
		return true
	}
	isReported := slices.ContainsFunc(left.Unsettled, func(l lease.Lease) bool { return l.Survivors() != "" })
	switch {
	case left.Record.State == lease.Quarantined: // the authority leaves this to the operator
		return p.site.Judge.HasSurvivors(s)
	case isReported && !p.site.Judge.HasSurvivors(s) && left.Holder == nil:
		p.site.Judge.Checked(s, nil)
		_, _, _ = r.People.ForceRelease(ctx, p.who, inmemory.ForceRelease{
			CommandID: r.NewID(), Scope: s.String(), Epoch: left.Record.Epoch, Reason: "its processes have ended", AcceptUnreconciled: true,
		})
	}
	return isReported
}

// endClaims gives back the claims of scopes that have reopened by themselves, where they last too
// long because the clock of the database was set back.
func (p *Person) endClaims() {
	db := &p.site.database
	for _, l := range must(db.reader.Leases(context.Background(), store.LeaseFilter{Holder: lease.Holder{Kind: lease.HolderPerson}})) {
		closed := slices.ContainsFunc(db.listClosedScopes(), func(r lease.Record) bool { return r.Scope == l.Scope })
		if !closed && l.MaxUntil.After(db.now().Add(claimFor)) {
			p.callReplica(func(ctx context.Context, r *Replica) {
				_, _, _ = r.People.Resolve(ctx, p.who, r.NewID(), l.Scope.String(), inmemory.Finding{Reopen: true, Seen: "open already"})
			})
		}
	}
}

// reopenScope reports whether the authority has accepted the finding. The person checks everything at the
// provider but the skipped effects.
func (p *Person) reopenScope(ctx context.Context, r *Replica, left inmemory.Left, resolved, skipped []string) bool {
	s := left.Record.Scope
	found := inmemory.Finding{Reopen: true, Seen: "checked"}
	if len(left.Silent) > 0 {
		found.Without, found.Reason = left.Silent, "checked without them"
	}
	for _, id := range resolved {
		found.Resolutions = append(found.Resolutions, lease.Resolution{Effect: id, Outcome: effect.Failed, Seen: "not there"})
	}
	p.site.Judge.Checked(s, skipped)
	a, _, _ := r.People.Resolve(ctx, p.who, r.NewID(), s.String(), found)
	return a.Code == lease.Done
}

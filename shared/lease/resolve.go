package lease

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Resolution states the outcome of one effect.
type Resolution struct {
	Effect  string
	Outcome effect.State // succeeded, failed, or unknown, which keeps its idempotency key refused
	Seen    string       // what was seen, where
}

// ResolveRequest holds what a reconciler found. Ref names its lease. An operator has no
// session, and gives Actor instead.
type ResolveRequest struct {
	Ref
	Actor       string
	Resolutions []Resolution
	Reopen      bool
	Seen        string // with Reopen: what was seen of the whole; evidence may be incomplete
	// These fields count with Reopen, after a data loss. Silent lists the nodes that have not reported since
	// ForgottenAt. An operator can decide not to wait for some of them.
	Silent      []string
	Without     []string
	Reason      string // for Without
	ForgottenAt time.Time
}

// Resolve records observations, and reopens the scope when the reconciler says
// so and no reported effect is left (DESIGN 5.9; I6). Nothing is recorded
// unless everything of the request can be. Reopening ends an operator's lease;
// a controller releases its own.
func Resolve(f Facts, p Policy, c Case, r ResolveRequest) (Change, Answer) {
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	l, by, refused := f.checkCallerIsReconciler(c, r)
	if refused != nil {
		return ch, *refused
	}
	if c.Scope.State == Open { // its node has accounted for everything meanwhile
		ch = ch.merge(f.endOperatorLease(p, c, &l, by))
		return ch, Answer{Code: AlreadyEnded, Lease: &l, Epoch: c.Scope.Epoch, Detail: "the scope is open already"}
	}
	if c.Scope.State == Quarantined && r.Actor == "" { // the scope was quarantined after the controller's grant
		return ch, Answer{Code: Rejected, Reason: ScopeQuarantined, Detail: c.Scope.Reason, Epoch: c.Scope.Epoch}
	}
	found, refused := f.recordResolutions(c, r, by)
	if refused != nil {
		return ch, *refused
	}
	ch = ch.merge(found)
	c = c.Apply(found)
	if !r.Reopen {
		if len(r.Resolutions) > 0 {
			ch = ch.merge(c.updateBlockReason(p, 0))
		}
		detail := fmt.Sprintf("effects left to resolve: %d", len(c.Evidence))
		return ch, Answer{Code: Done, Lease: &l, Epoch: c.Scope.Epoch, Detail: detail}
	}
	if refused := cmp.Or(checkNoSurvivors(c), checkCanReopen(c, r)); refused != nil {
		return Change{}, *refused
	}
	opened := f.openScope(c, by, "scope-reopened", r.auditReason())
	ch = ch.merge(opened)
	ch = ch.merge(f.endOperatorLease(p, c.Apply(opened), &l, by))
	a := Answer{Code: Done, Lease: &l, Epoch: c.Scope.Epoch, Detail: "the scope is open"}
	if p.ResetHook != NoResetHook {
		a.Detail = "the scope opens when its reset hook has run"
	}
	return ch, a
}

// endOperatorLease ends the lease of an operator who has reconciled an open scope, so that the next request
// is granted. It changes no lease of a controller.
func (f Facts) endOperatorLease(p Policy, c Case, l *Lease, by string) Change {
	if !l.isHeldByOperator() {
		return Change{}
	}
	ch := f.endLease(p, c, *l, Session{}, Released, endDetails{by: by, detail: "reopened", clean: true})
	l.State = Ended
	return ch
}

// checkCallerIsReconciler returns the lease under which r was made and the actor, or the refusal.
func (f Facts) checkCallerIsReconciler(c Case, r ResolveRequest) (Lease, string, *Answer) {
	if r.Actor != "" {
		if l, ok := c.findReconcileLease(r.Actor); ok {
			return l, r.Actor, nil
		}
		return Lease{}, "", f.notReconcilerAnswer(c)
	}
	s := c.Sessions[r.Session]
	if refused := f.Speaks(s, r.Session, r.Nonce); refused != nil {
		return Lease{}, "", refused
	}
	l, ok := c.findLease(r.Ref)
	if !ok || l.Purpose != Reconcile || l.State != Live {
		return Lease{}, "", f.notReconcilerAnswer(c)
	}
	return l, fmt.Sprintf("%s on node %s", l.Holder, s.Node), nil
}

func (f Facts) notReconcilerAnswer(c Case) *Answer {
	if refused := f.Elsewhere(c.Scope.Scope); refused != nil {
		return refused
	}
	a := newRejection(NotReconciler, "claim the scope for reconciliation first")
	a.Epoch = c.Scope.Epoch
	if len(c.Leases) > 0 {
		l := c.blockingLease()
		a.Holder = f.Summarize(l, c.Sessions[l.Session])
	}
	return &a
}

// recordResolutions adds what the reconciler saw to the evidence, or rejects an invalid resolution.
func (f Facts) recordResolutions(c Case, r ResolveRequest, by string) (Change, *Answer) {
	open := make(map[string]Evidence, len(c.Evidence))
	for _, e := range c.Evidence {
		open[e.Effect.ID] = e
	}
	var ch Change
	for _, said := range r.Resolutions {
		e, ok := open[said.Effect]
		if refused := said.checkFields(ok); refused != nil {
			return Change{}, refused
		}
		delete(open, said.Effect)
		e = f.withResolution(e, said, by)
		ch.Evidence = append(ch.Evidence, e)
		subject := Lease{ID: e.Effect.Lease, Scope: c.Scope.Scope, Node: e.Node, Epoch: e.Effect.Epoch}
		reason := fmt.Sprintf("effect %s %s: %s", e.Effect.ID, said.Outcome, said.Seen)
		ch.Audit = append(ch.Audit, f.newAuditLine(by, "effect-resolved", subject, reason))
		recorded := f.recordFoundOrdinal(c, e)
		if recorded.Scope != nil {
			ch = ch.merge(recorded)
			c = c.Apply(recorded)
		}
	}
	return ch, nil
}

func (r Resolution) checkFields(known bool) *Answer {
	var a Answer
	switch {
	case !known:
		a = newRejection(InvalidRequest, fmt.Sprintf("effect %q: must be an open or unknown effect of the scope, named once", r.Effect))
	case r.Outcome != effect.Succeeded && r.Outcome != effect.Failed && r.Outcome != effect.Unknown:
		a = newRejection(InvalidRequest, fmt.Sprintf("outcome %q of effect %s: must be succeeded, failed or unknown", r.Outcome, r.Effect))
	case strings.TrimSpace(r.Seen) == "":
		a = newRejection(InvalidRequest, fmt.Sprintf("seen of effect %s: must say what you saw", r.Effect))
	default:
		return nil
	}
	return &a
}

// unwaivedSilentNodes returns the nodes without a report that the operator has not named in
// Without.
func (r ResolveRequest) unwaivedSilentNodes() []string {
	if strings.TrimSpace(r.Reason) == "" {
		return r.Silent
	}
	return slices.DeleteFunc(slices.Clone(r.Silent), func(n string) bool { return slices.Contains(r.Without, n) })
}

// auditReason is what the audit log keeps of a reopening.
func (r ResolveRequest) auditReason() string {
	if len(r.Without) == 0 {
		return r.Seen
	}
	return fmt.Sprintf("%s; without the reports of %s: %s", r.Seen, strings.Join(r.Without, ", "), r.Reason)
}

func checkCanReopen(c Case, r ResolveRequest) *Answer {
	var a Answer
	switch {
	case len(c.Evidence) > 0:
		ids := make([]string, len(c.Evidence))
		for i, e := range c.Evidence {
			ids[i] = e.Effect.ID
		}
		a = newRejection(Unresolved, fmt.Sprintf("resolve these effects first: %s", strings.Join(ids, ", ")))
	case strings.TrimSpace(r.Seen) == "":
		a = newRejection(InvalidRequest, "seen: must say what you saw, because the reports of nodes may be incomplete")
	case c.Scope.Forgotten && !c.Scope.ForgottenAt.Equal(r.ForgottenAt):
		a = newRejection(Unresolved, "the database has lost data again; check the new evidence")
	case c.Scope.Forgotten && len(r.unwaivedSilentNodes()) > 0:
		a = newRejection(Unresolved, "these nodes have not reported since the failover: "+strings.Join(r.unwaivedSilentNodes(), ", ")+
			"; wait for them, or name them with --without to reopen the scope without their reports")
	default:
		return nil
	}
	a.Epoch = c.Scope.Epoch
	return &a
}

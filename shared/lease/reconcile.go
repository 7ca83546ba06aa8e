package lease

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// The bounds of how long an operator may keep a scope to reconcile it.
const (
	MinReconcileFor     = time.Minute
	MaxReconcileFor     = 8 * time.Hour
	DefaultReconcileFor = time.Hour
)

// ReconcileRequest is an operator's claim of a scope that is not open.
type ReconcileRequest struct {
	Actor       string
	LeaseID     string // ULID, fresh
	Reason      string
	For         time.Duration // MinReconcileFor to MaxReconcileFor
	Quarantined bool          // the operator may decide on a quarantined scope too
	Decision    string        // see Lease.Decision
}

// ReconcileByOperator gives an operator the lease to reconcile. The lease has a new epoch, so whatever a
// former holder still sends is stale (DESIGN 5.9). It has no session: nothing passes a gate under it,
// and it ends at its own limit. If the operator has the lease already, it is extended.
func ReconcileByOperator(f Facts, p Policy, c Case, r ReconcileRequest) (Change, Answer) {
	if r.For < MinReconcileFor || r.For > MaxReconcileFor {
		detail := fmt.Sprintf("for %s: must be %s to %s", timetext.Short(r.For), timetext.Short(MinReconcileFor), timetext.Short(MaxReconcileFor))
		return Change{}, newRejection(InvalidRequest, detail)
	}
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	if l, ok := c.findReconcileLease(r.Actor); ok {
		l.MaxUntil = f.Now.Add(r.For)
		again := fmt.Sprintf("you have claimed the scope already, at %s; the claim now ends in %s. "+
			"If that was somebody else with your token, agree on who resolves it",
			timetext.Format(l.AcquiredAt), timetext.Short(r.For))
		return ch.merge(Change{Leases: []Lease{l}}), Answer{Code: Acquired, Lease: &l, Epoch: l.Epoch, Detail: again}
	}
	if a := f.checkDomainAllowsGrant(c, AcquireRequest{Purpose: Reconcile}, false); a != nil {
		return ch, *a
	}
	if refused := checkNoSurvivors(c); refused != nil {
		return ch, *refused
	}
	open := c
	if c.Scope.State == Quarantined && r.Quarantined {
		open.Scope.State = Blocked // only to check whether it may be reconciled
	}
	if refused := f.checkScopeState(p, open, Reconcile); refused != nil {
		return ch, *refused
	}
	if refused := f.checkMustWait(p, c, AcquireRequest{Purpose: Reconcile}); refused != nil {
		return ch, *refused
	}
	claimed, a := f.grantOperatorLease(p, c, r)
	return ch.merge(claimed), a
}

// grantOperatorLease makes the lease live at once, because no session could claim it later.
func (f Facts) grantOperatorLease(p Policy, c Case, r ReconcileRequest) (Change, Answer) {
	rec, err := f.withNextEpoch(p, c.Scope)
	if err != nil {
		return Change{}, newRejection(EpochExhausted, err.Error())
	}
	e := rec.Epoch
	l := Lease{
		ID:         r.LeaseID,
		Scope:      rec.Scope,
		Slots:      []int{0},
		Exclusive:  true,
		Holder:     Holder{Kind: HolderPerson, ID: r.Actor},
		Epoch:      e,
		Purpose:    Reconcile,
		State:      Live,
		AcquiredAt: f.Now,
		ClaimBy:    f.Now,
		MaxUntil:   f.Now.Add(r.For),
	}
	l.recordDecision(r.Decision)
	line := f.newAuditLine(r.Actor, auditaction.ReconcileClaimed, l, r.Reason)
	return Change{Scope: &rec, Leases: []Lease{l}, Audit: []Audit{line}}, Answer{Code: Acquired, Lease: &l, Epoch: e}
}

func (l Lease) isHeldByOperator() bool { return l.Holder.Kind == HolderPerson }

// findReconcileLease returns the lease under which this operator reconciles the scope.
func (c Case) findReconcileLease(actor string) (Lease, bool) {
	for _, l := range c.Leases {
		if l.isHeldByOperator() && l.Holder.ID == actor && l.Purpose == Reconcile {
			return l, true
		}
	}
	return Lease{}, false
}

// expireOperatorLease ends an operator's lease once its limit has passed.
func (f Facts) expireOperatorLease(p Policy, c Case, l Lease) Change {
	if !f.isPastMaxUntil(l, Session{}) {
		return Change{}
	}
	how := endDetails{by: Authority, detail: "the claim to reconcile the scope has timed out", clean: true}
	return f.endLease(p, c, l, Session{}, Expired, how)
}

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
	User        string // without Actor: the caller on the node's machine, if the sidecar has named it
	Resolutions []Resolution
	Reopen      bool
	Seen        string // with Reopen: what was seen of the whole; evidence may be incomplete
	// These fields count with Reopen, after a data loss. Silent lists the nodes that have not reported since
	// ForgottenAt. An operator can decide not to wait for some of them.
	Silent      []string
	Without     []string
	Reason      string // for Without
	ForgottenAt time.Time

	// NamesAllEffects is set by a caller that has seen no final Checklist. The scope then stays closed
	// unless every effect is resolved, also one that needs no outcome.
	NamesAllEffects bool
	// isOneStep is true for a part of a ReopenRequest, whose caller has checked the scope without a claim.
	isOneStep bool
}

// Resolve records observations, and reopens the scope when the reconciler says
// so and has named what its Checklist requires (DESIGN 5.9; I6). Nothing is recorded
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
		return ch, Answer{Code: AlreadyEnded, Lease: &l, Epoch: c.Scope.Epoch, Detail: OpenAlready}
	}
	if c.Scope.State == Quarantined && r.Actor == "" { // the scope was quarantined after the controller's grant
		return ch, Answer{Code: Rejected, Reason: ScopeQuarantined, Detail: c.Scope.Reason, Epoch: c.Scope.Epoch}
	}
	if p.OnlyOperatorsReopen && r.Actor == "" { // the policy has changed since the grant
		return ch, rejectReopenByNode(c)
	}
	found, refused := f.recordResolutions(c, r, by)
	if refused != nil {
		return ch, *refused
	}
	found = found.merge(f.resolveLeftOut(c, l, r, by))
	ch = ch.merge(found)
	c = c.Apply(found)
	if !r.Reopen {
		if len(r.Resolutions) > 0 {
			ch = ch.merge(c.updateBlockReason(p, 0))
		}
		detail := fmt.Sprintf("effects left to resolve: %d", len(c.Evidence))
		return ch, Answer{Code: Done, Lease: &l, Epoch: c.Scope.Epoch, Detail: detail}
	}
	reopened, a := f.reopenAfterCheck(p, c, l, by, r)
	if a.Code != Done {
		return Change{}, a
	}
	return ch.merge(reopened), a
}

// reopenAfterCheck is the last step of Resolve. l is the lease of the reconciler.
func (f Facts) reopenAfterCheck(p Policy, c Case, l Lease, by string, r ResolveRequest) (Change, Answer) {
	a := Answer{Code: Done, Lease: &l, Epoch: c.Scope.Epoch, Detail: "the scope is open"}
	if p.ResetHook != NoResetHook {
		a.Detail = "the scope opens when its reset hook has run"
	}
	if p.leavesEffectsToHook(c) {
		return f.returnToHook(p, c, &l, by, r.auditReason()), a
	}
	if refused := cmp.Or(checkNoSurvivors(c), checkCanReopen(c, r)); refused != nil {
		return Change{}, *refused
	}
	opened := f.openScope(c, by, auditaction.ScopeReopened, r.auditReason())
	return opened.merge(f.endOperatorLease(p, c.Apply(opened), &l, by)), a
}

// rejectReopenByNode is the response to a node that reconciles under OnlyOperatorsReopen.
func rejectReopenByNode(c Case) Answer {
	a := newRejection(NotAllowed, "the policy of the scope has `reopen: operators`. Ask an operator to check the provider and reopen it")
	a.Epoch = c.Scope.Epoch
	return a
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
	if refused := f.CheckSession(s, r.Session, r.Nonce); refused != nil {
		return Lease{}, "", refused
	}
	l, ok := c.findLease(r.Ref)
	if !ok || l.Purpose != Reconcile || l.State != Live {
		return Lease{}, "", f.notReconcilerAnswer(c)
	}
	actor := l.Holder.String() + auditaction.ActorOnNode + s.Node
	if r.User != "" {
		actor += " as user " + r.User
	}
	return l, actor, nil
}

func (f Facts) notReconcilerAnswer(c Case) *Answer {
	if refused := f.CheckOwnedHere(c.Scope.Scope); refused != nil {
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
		ch.Audit = append(ch.Audit, f.newAuditLine(by, auditaction.EffectResolved, subject, reason))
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
		a = newRejection(Unresolved, "these nodes have not reported since the data loss: "+strings.Join(r.unwaivedSilentNodes(), ", ")+
			"; wait for them, or name them with --without to reopen the scope without their reports")
	default:
		return nil
	}
	a.Epoch = c.Scope.Epoch
	return &a
}

// ReopenRequest is the decision of an operator who has checked a closed scope: the claim, the
// outcomes of its effects and the reopening in one step.
type ReopenRequest struct {
	Epoch       epoch.Epoch // of the scope, as the operator saw it
	LeaseID     string      // ULID, fresh
	Quarantined bool        // the operator may decide on a quarantined scope too
	Finding     ResolveRequest
	Decision    string // see Lease.Decision
}

// Claim returns the first of the two steps.
func (r ReopenRequest) Claim() ReconcileRequest {
	return ReconcileRequest{
		Actor:       r.Finding.Actor,
		LeaseID:     r.LeaseID,
		Reason:      r.Finding.Seen,
		For:         MinReconcileFor,
		Quarantined: r.Quarantined,
		Decision:    r.Decision,
	}
}

// Resolution returns the second of the two steps.
func (r ReopenRequest) Resolution() ResolveRequest {
	r.Finding.Reopen = true
	r.Finding.isOneStep = true
	return r.Finding
}

// MayReopen tries both steps of r, and changes nothing. It returns the first refusal, so that
// an operator is never left with a claim on a scope that stays closed. A scope whose epoch is not
// the one that the operator saw is refused, because it may be closed for another reason by now.
func MayReopen(f Facts, p Policy, c Case, r ReopenRequest) (Answer, bool) {
	if refused := f.CheckOwnedHere(c.Scope.Scope); refused != nil {
		return *refused, false
	}
	switch {
	case f.EffectiveRecord(p, c.Scope).State == Open:
		return Answer{Code: AlreadyEnded, Epoch: c.Scope.Epoch, Detail: OpenAlready}, false
	case c.Scope.Epoch != r.Epoch:
		return Answer{
			Code:   Rejected,
			Reason: WrongEpoch,
			Epoch:  c.Scope.Epoch,
			Detail: fmt.Sprintf("epoch %d %s; the scope has epoch %d now, so check it again",
				r.Epoch, describeWrongEpoch(c.Scope, r.Epoch), c.Scope.Epoch),
		}, false
	}
	claimed, a := ReconcileByOperator(f, p, c, r.Claim())
	if a.Code != Acquired {
		return a, false
	}
	_, a = Resolve(f, p, c.Apply(claimed), r.Resolution())
	if a.Code == Rejected {
		a.Epoch = c.Scope.Epoch
		return a, false
	}
	return Answer{}, true
}

// PermitsCheck reports whether the policy lets the check of a job reopen a blocked scope.
func (p Policy) PermitsCheck() bool {
	return p.AllowCheck && p.OnUncleanEnd == ReconcileAfter && !p.OnlyOperatorsReopen
}

// MayCheck reports whether the check of a job may reopen a scope (DESIGN 5.9). The scope must be blocked,
// and its policy must allow checks. Every node that held the scope must have reported that its work has
// stopped. The confirmation of an effect is no such report, because the node may still send that effect.
//
// silent is true if some node has not reported since a data loss.
func (f Facts) MayCheck(p Policy, r Record, unsettled []Lease, silent bool) bool {
	if !p.PermitsCheck() || r.State != Blocked {
		return false
	}
	if f.AwaitsOperator(r) {
		return false
	}
	awaitsReport := func(l Lease) bool { return !l.Accounted }
	if silent || slices.ContainsFunc(unsettled, awaitsReport) {
		return false
	}
	return !f.mayBeUsedBeforeTakeover(p, r, unsettled)
}

// mayBeUsedBeforeTakeover reports whether nodes of another site may still act on a scope.
func (f Facts) mayBeUsedBeforeTakeover(p Policy, r Record, unsettled []Lease) bool {
	d := f.domainOf(r.Scope)
	predatesTakeover := d != nil && r.Epoch.Generation() < d.Unseen
	return predatesTakeover || f.isInDoubtSinceTakeover(p, r, unsettled)
}

// isInDoubtSinceTakeover reports whether the scope may be unchecked since a takeover. One lease for work
// from after the takeover removes the doubt, because it proves that somebody has checked the scope.
func (f Facts) isInDoubtSinceTakeover(p Policy, r Record, unsettled []Lease) bool {
	inDoubt := f.mayBeUncheckedSinceTakeover(p, r, Lease{})
	for _, l := range unsettled {
		inDoubt = inDoubt && f.mayBeUncheckedSinceTakeover(p, r, l)
	}
	return inDoubt
}

// markDecision is on the lease under which an operator has reopened one of several scopes.
const markDecision Mark = "decision"

// Decision returns the id of the operator's command that has reopened the scope of l together with
// others. The audit log has entries for each scope, and only this id tells that they belong together.
// It is empty for any other lease.
func (l Lease) Decision() string { return l.Marks[markDecision] }

func (l *Lease) recordDecision(id string) {
	if id != "" {
		l.setMark(markDecision, id)
	}
}

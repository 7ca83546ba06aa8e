package operator

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Preview is what a decision does, found by running its rules on a copy of the records. It names
// only scopes that the user reads, and requests for them.
type Preview struct {
	Rejections []string // why the rules reject the decision, or a part of it

	Ended    []lease.Lease
	Kept     []lease.Lease // of the scopes of the decision, that go on
	Blocked  []scope.Scope // that were open, and then need an operator
	Timed    []scope.Scope // that were open, and then have a timed block
	Reset    []scope.Scope // that were open, and then wait for their reset hook
	Reopened []scope.Scope

	Quarantined []scope.Scope // of the decision, that were closed and stay quarantined

	Granted []waitqueue.Waiter
	Waiting []waitqueue.Waiter // in their new order
	Parked  []waitqueue.Waiter // fail unless they are patient, which only their sidecars know
	Failed  []waitqueue.Waiter

	Partial bool // there are more scopes or requests than a dry run takes
}

// previewer runs one decision on a copy, and compares the result with the records before it.
type previewer struct {
	*engine.DryRun
	before *engine.DryRun
	scopes []scope.Scope // of the decision
	view   View
	policy func(lease.Record) lease.Policy

	rejections []string
}

func (c *Coordinator) newPreviewer(ctx context.Context, p access.Operator, scopes ...scope.Scope) (*previewer, error) {
	if err := checkReadRole(p); err != nil {
		return nil, err
	}
	before, err := c.cfg.Engine.NewDryRun(ctx, scopes...)
	if err != nil {
		return nil, err
	}
	return &previewer{DryRun: before.Clone(), before: before, scopes: scopes, view: ViewOf(p), policy: c.core.FindPolicyInForce}, nil
}

// clone returns a previewer for another course of events from here on.
func (f previewer) clone() *previewer {
	f.DryRun = f.Clone()
	return &f
}

// runDecision runs the actions of the decision, and notes those that the rules reject.
func (f *previewer) runDecision(actions ...decide.Action) error {
	results, err := f.Run(actions...)
	for _, r := range results {
		f.noteIfRejected(r.Answer)
	}
	return err
}

func (f *previewer) noteIfRejected(a lease.Answer) {
	if a.Code != lease.Rejected && a.Code != lease.Busy {
		return
	}
	if why := f.view.Text(cmp.Or(a.Detail, string(a.Reason), string(a.Code))); !slices.Contains(f.rejections, why) {
		f.rejections = append(f.rejections, why)
	}
}

func (f *previewer) buildPreview() Preview {
	out := Preview{Rejections: f.rejections, Partial: f.Partial}
	f.compareScopes(&out)
	f.compareLeases(&out)
	f.compareQueues(&out)
	return out
}

func (f *previewer) compareScopes(out *Preview) {
	for _, sc := range slices.SortedFunc(maps.Keys(f.Scopes), scope.Scope.Compare) {
		wasOpen, isOpen := f.before.IsOpen(sc), f.IsOpen(sc)
		switch {
		case !f.view.Reads(sc):
		case !wasOpen && f.Scopes[sc].State == lease.Quarantined && slices.Contains(f.scopes, sc):
			out.Quarantined = append(out.Quarantined, sc)
		case wasOpen == isOpen:
		case isOpen:
			out.Reopened = append(out.Reopened, sc)
		case f.policy(f.Scopes[sc]).ResetsBlockedScope():
			out.Reset = append(out.Reset, sc)
		case f.HasTimedBlock(sc):
			out.Timed = append(out.Timed, sc)
		default:
			out.Blocked = append(out.Blocked, sc)
		}
	}
}

func (f *previewer) compareLeases(out *Preview) {
	for _, id := range slices.Sorted(maps.Keys(f.before.Leases)) {
		switch l := f.Leases[id]; {
		case f.before.Leases[id].State == lease.Ended || !f.view.Reads(l.Scope):
		case l.State == lease.Ended:
			out.Ended = append(out.Ended, f.view.Lease(l))
		case slices.Contains(f.scopes, l.Scope):
			out.Kept = append(out.Kept, f.view.Lease(l))
		}
	}
}

// compareQueues leaves out the requests for other scopes that the decision does not change.
func (f *previewer) compareQueues(out *Preview) {
	for _, w := range slices.SortedFunc(maps.Values(f.Waiters), compareQueueOrder) {
		to := &out.Waiting
		switch {
		case !slices.ContainsFunc(w.Scopes(), f.view.Reads):
			continue
		case w.State == waitqueue.Granted:
			to = &out.Granted
		case w.State == waitqueue.Left:
			to = &out.Failed
		case w.NeedsPatience() && !f.before.Waiters[w.ID].NeedsPatience(): // otherwise it has shown that it is patient
			to = &out.Parked
		case !slices.ContainsFunc(w.Scopes(), func(sc scope.Scope) bool { return slices.Contains(f.scopes, sc) }):
			continue
		}
		*to = append(*to, f.view.QueuedRequest(w).Waiter)
	}
}

func compareQueueOrder(a, b waitqueue.Waiter) int { return a.Key().Compare(b.Key()) }

// previewText stands for the reason that the user has not typed yet.
const previewText = "preview"

// ReleasePreview is what a force release does. The authority cannot know how a running job will end,
// so it has a Preview for each end.
type ReleasePreview struct {
	Preview                // if the job stops cleanly, or nothing runs
	Unclean       *Preview // if it leaves an unknown outcome, or its node does not confirm; nil: nothing runs
	Within        time.Duration
	NeedsApproval bool // the decision only records a request; the previews are for its approval
}

// PreviewForceRelease is the dry run of ForceRelease. It needs only the role Read.
func (c *Coordinator) PreviewForceRelease(ctx context.Context, p access.Operator, s scope.Scope, e epoch.Epoch, acceptUnreconciled bool) (out ReleasePreview, _ error) {
	if err := checkRoleOrHide(p, access.Read, s.String(), scopeNotFoundError(p, s)); err != nil {
		return out, err
	}
	f, err := c.newPreviewer(ctx, p, s)
	if err != nil {
		return out, err
	}
	requests, err := c.readScopeForceRequests(ctx, s)
	if err != nil {
		return out, err
	}
	r := lease.ForceReleaseRequest{Epoch: e, Actor: p.Principal(), Reason: previewText, AcceptUnreconciled: acceptUnreconciled}
	results, err := f.Run(decide.ForceReleaseWithApproval(s, r, requests))
	out.NeedsApproval = err == nil && results[0].Answer.Reason == lease.SecondPersonNeeded
	if out.NeedsApproval {
		results, err = f.Run(decide.ForceRelease(s, r))
	}
	if err != nil {
		return out, err
	}
	a := results[0].Answer
	f.noteIfRejected(a)
	if a.Code == lease.IsDraining {
		unclean := f.clone()
		out.Within = c.ForecastEnd(f.policy(f.Scopes[s]), *a.Lease, f.Session(a.Lease.Session)).Sub(c.StoreNow())
		err = errors.Join(f.releaseAsHolder(*a.Lease, lease.Quiescence{Interrupted: true}), unclean.releaseAsHolder(*a.Lease, lease.Quiescence{Unknown: 1}))
		out.Unclean = new(unclean.buildPreview())
	}
	out.Preview = f.buildPreview()
	return out, err
}

// releaseAsHolder sends the release that the sidecar sends when its job has stopped.
func (f *previewer) releaseAsHolder(l lease.Lease, left lease.Quiescence) error {
	ref := lease.Ref{Session: l.Session, Nonce: f.Session(l.Session).Nonce, Lease: l.ID, Epoch: l.Epoch}
	_, err := f.Run(decide.Release(l.Scope, lease.ReleaseRequest{Ref: ref, Why: lease.Released, Quiescence: left}))
	return err
}

// RevokePreview is what the revocation of a node has done when its leases have drained.
type RevokePreview struct {
	Preview
	Within time.Duration
}

// PreviewRevokeNode is the dry run of RevokeNode, for a row of Fleet.
func (c *Coordinator) PreviewRevokeNode(ctx context.Context, p access.Operator, n NodeRow) (out RevokePreview, _ error) {
	scopes, err := c.listScopesOfSession(ctx, n.Session)
	if err != nil {
		return out, err
	}
	f, err := c.newPreviewer(ctx, p, scopes...)
	if err != nil {
		return out, err
	}
	results, err := f.Run(decide.Revoke(lease.RevokeRequest{Node: n.Name, Tenants: n.Session.Tenants, Actor: p.Principal(), Reason: previewText}))
	if err != nil {
		return out, err
	}
	err = f.Settle()
	if err != nil {
		return out, err
	}
	for _, l := range f.Leases {
		if l.Session == n.Session.ID {
			end := c.ForecastEnd(f.policy(f.Scopes[l.Scope]), l, f.Session(l.Session))
			out.Within = max(out.Within, end.Sub(c.StoreNow()))
		}
	}
	err = f.Advance(results[0].Answer.RetryAfter+c.cfg.Policies.LongestDelay(), n.Session.ID)
	out.Preview = f.buildPreview()
	return out, err
}

// listScopesOfSession returns the scopes that a session holds or waits for.
func (c *Coordinator) listScopesOfSession(ctx context.Context, s lease.Session) (scopes []scope.Scope, _ error) {
	if s.ID == "" {
		return nil, nil
	}
	set, err := c.cfg.Store.Set(ctx, s.ID, nil)
	for _, l := range set.Leases {
		scopes = append(scopes, l.Scope)
	}
	for _, w := range set.Waiters {
		scopes = append(scopes, w.Scopes()...)
	}
	return scopes, err
}

// PreviewResolveKey is the dry run of ResolveKey. For each finding about one attempt, it returns the
// response that a retry of the request then gets, or the rejection of the finding.
func (c *Coordinator) PreviewResolveKey(ctx context.Context, p access.Operator, attempt string, findings []KeyFinding) ([]idempotency.Answer, error) {
	rec, err := c.findReadableAttempt(ctx, p, attempt)
	if err != nil {
		return nil, err
	}
	current, err := c.newKeyStateResolver(ctx)
	if err != nil {
		return nil, err
	}
	f, policy := c.core.Facts(c.StoreNow()), c.core.KeyPolicy(rec.Name)
	retrier := lease.Session{ID: previewText, Nonce: previewText, Tenants: []string{rec.Name.Tenant}, TTL: time.Minute, ExpiresAt: f.Now.Add(time.Minute)}
	retry := idempotency.BeginRequest{Attempt: c.cfg.NewID(), Session: retrier.ID, Nonce: retrier.Nonce, Name: rec.Name, Digest: rec.Digest}
	out := make([]idempotency.Answer, len(findings))
	for i, found := range findings {
		records := idempotency.Case{Record: current(rec), Sessions: map[string]lease.Session{retrier.ID: retrier}}
		found.Seen = cmp.Or(found.Seen, previewText)
		_, out[i] = idempotency.Resolve(f, policy, records, found.toResolveRequest(p, rec))
		if out[i].Code == idempotency.Resolved {
			records.Record = *out[i].Record
			_, out[i] = idempotency.Begin(f, policy, records, retry)
		}
	}
	return out, nil
}

// PreviewReopen is the dry run of Reopen for a user who gives every call an outcome, and waits for no
// silent node.
func (c *Coordinator) PreviewReopen(ctx context.Context, p access.Operator, closed []Closure) (Preview, error) {
	scopes := make([]scope.Scope, len(closed))
	for i, one := range closed {
		scopes[i] = one.Record.Scope
	}
	f, err := c.newPreviewer(ctx, p, scopes...)
	if err != nil {
		return Preview{}, err
	}
	var actions []decide.Action
	silent := silentNodeCache{}
	for _, one := range closed[:min(len(closed), engine.MaxDryRunScopes)] {
		checked := Checked{Epoch: one.Record.Epoch}
		for _, e := range one.Calls {
			checked.Resolutions = append(checked.Resolutions, lease.Resolution{Effect: e.Effect.ID, Outcome: effect.Failed, Seen: previewText})
		}
		cmd, refusal, err := c.buildReopenCommand(ctx, p, Reopening{CommandID: c.cfg.NewID(), Seen: previewText, Without: one.Silent}, checked, one.Record.Scope, silent)
		if err != nil {
			return Preview{}, err
		}
		f.noteIfRejected(refusal)
		if refusal.Code == "" {
			actions = append(actions, cmd.Action)
		}
	}
	err = f.runDecision(actions...)
	return f.buildPreview(), err
}

// PreviewPrioritize is the dry run of Prioritize.
func (c *Coordinator) PreviewPrioritize(ctx context.Context, p access.Operator, request string, priority int) (Preview, error) {
	w, err := c.checkPriorityChange(ctx, p, NewPriority{Request: request, Priority: priority, Reason: previewText})
	if err != nil {
		return Preview{}, err
	}
	f, err := c.newPreviewer(ctx, p, w.Scopes()...)
	if err == nil {
		err = c.cfg.Engine.AddDeadlockCandidates(ctx, f.DryRun)
	}
	if err != nil {
		return Preview{}, err
	}
	err = f.runDecision(decide.Prioritize(decide.NewPriority{Request: w.ID, Scopes: w.Scopes(), Priority: priority, Actor: p.Principal(), Reason: previewText}))
	return f.buildPreview(), err
}

// PreviewReservation is the dry run of CreateReservation. It shows the moment of the decision, also if
// the reservation starts later.
func (c *Coordinator) PreviewReservation(ctx context.Context, p access.Operator, r ReservationRequest) (Preview, error) {
	r.Why = cmp.Or(r.Why, previewText)
	want, on, err := c.checkReservation(ctx, p, r)
	if err != nil {
		return Preview{}, err
	}
	scopes, err := c.listAffectedScopes(ctx, want, on)
	if err != nil {
		return Preview{}, err
	}
	f, err := c.newPreviewer(ctx, p, scopes...)
	if err != nil {
		return Preview{}, err
	}
	err = f.runDecision(c.buildReserveAction(p, on, want, r.For))
	return f.buildPreview(), err
}

// PreviewReleaseReservation is the dry run of ReleaseReservation.
func (c *Coordinator) PreviewReleaseReservation(ctx context.Context, p access.Operator, id string) (Preview, error) {
	found, on, err := c.findReservationToChange(ctx, p, id)
	if err != nil {
		return Preview{}, err
	}
	scopes, err := c.listAffectedScopes(ctx, found, on)
	if err != nil {
		return Preview{}, err
	}
	f, err := c.newPreviewer(ctx, p, scopes...)
	if err != nil {
		return Preview{}, err
	}
	f.AddReservation(found)
	err = f.runDecision(decide.Unreserve(on, lease.ReservationRequest{Seen: found, Actor: p.Principal(), Why: previewText}))
	return f.buildPreview(), err
}

// listAffectedScopes returns the scope of a reservation, or those of a freeze that are waited for.
func (c *Coordinator) listAffectedScopes(ctx context.Context, r reservation.Reservation, on scope.Scope) (scopes []scope.Scope, _ error) {
	if !on.IsZero() {
		return []scope.Scope{on}, nil
	}
	waiting, err := c.cfg.Store.Waiters(ctx, store.WaiterFilter{Scopes: store.Selection{{r.On}}, Limit: coordinator.MaxRows})
	for _, w := range waiting {
		scopes = append(scopes, slices.DeleteFunc(w.Scopes(), func(s scope.Scope) bool { return !r.Covers(s) })...)
	}
	slices.SortFunc(scopes, scope.Scope.Compare)
	return slices.Compact(scopes), err
}

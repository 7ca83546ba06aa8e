package decide

import (
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Verb names what a command does, in logs and metrics.
type Verb string

const (
	VerbRegister     Verb = "register"
	VerbAcquire      Verb = "acquire"
	VerbCancel       Verb = "cancel"
	VerbHandOn       Verb = "hand-on"
	VerbClaim        Verb = "claim"
	VerbReclaim      Verb = "reclaim"
	VerbRenew        Verb = "renew"
	VerbRelease      Verb = "release"
	VerbClose        Verb = "close"
	VerbForceRelease Verb = "force-release"
	VerbSettle       Verb = "settle"
	VerbAccount      Verb = "account"
	VerbRecordResult Verb = "record-result"
	VerbRestoreLease Verb = "restore-lease"
	VerbReconcile    Verb = "reconcile"
	VerbResolve      Verb = "resolve"
	VerbLowerOrdinal Verb = "lower-ordinal"

	VerbRecordPlannedEnd Verb = "record-planned-end"
)

// Command is one request with its identity. A command of the authority itself
// has no ID: it is idempotent by its nature and nothing is stored for it.
type Command struct {
	store.Command
	// FormerDigest is another digest of the same request, or nil. Data 0.1: it has stored that one.
	FormerDigest *[32]byte
	// SessionlessDigest identifies the request in every session of its node, or is nil. It is stored with the
	// response. Peer 0.6: it reads this digest there, and expects the session in Digest.
	SessionlessDigest []byte
	Action            Action
}

func (c Command) WithAction(a Action) Command {
	c.Action = a
	return c
}

// storedResponse is what the store keeps as the result of a command.
type storedResponse struct {
	lease.Answer
	SessionlessDigest []byte `json:"sessionless_digest,omitempty"`
}

// isRetryOf reports whether a stored digest and its response belong to the same request.
func (c Command) isRetryOf(digest [32]byte, response storedResponse) bool {
	matchesFormer := c.FormerDigest != nil && digest == *c.FormerDigest
	matchesSessionless := c.SessionlessDigest != nil && slices.Equal(c.SessionlessDigest, response.SessionlessDigest)
	return digest == c.Digest || matchesFormer || matchesSessionless
}

// Witness is a verified receipt that a node presented.
type Witness struct {
	Scope scope.Scope
	lease.Witness
}

// Action is what a command does and what it needs loaded. The constructors
// below are the only source of valid ones.
type Action struct {
	Verb            Verb
	Scope           scope.Scope // zero for what concerns a session alone
	Session         string      // the calling session, or empty
	Node            string      // register, revoke: the node whose open session is loaded
	Holder          lease.HolderKind
	Witnesses       []Witness
	evidence        bool   // load the evidence and the unsettled leases of the scope
	freeze          string // id of the freeze that is changed
	allReservations bool   // load every reservation of the scopes
	mergesOrdinal   bool   // see mergesOnlyOrdinals

	others      []scope.Scope // the scopes after Scope, if the action has several
	waiter      string        // id of the request that the action is about
	former      string        // id of the request that it resumes
	lineage     string        // load the leases of this lineage; set for a request that may wait
	operation   string        // the lineage of the request, even if it cannot wait; a handover loads its leases
	wholeQueue  bool          // load the whole queue, not only its head
	mayDeadlock bool          // look for deadlocks among all waiters, because the order of a queue changes
	makesKeep   bool
	overdue     bool // load the waiters whose wait has timed out

	request *waitqueue.Waiter // recorded as refused if the response rejects it

	key     idempotency.Name // set for an action on an idempotency key, which has no scope
	keyRule keyRule

	// Without keyRule, exactly one of these is set: a rule over one scope, or one over several
	// scopes and their queues.
	rule      func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer)
	queueRule func(s *txState, f lease.Facts) lease.Answer
}

// MayExtendLease reports whether the response can let a node or its pipeline keep a scope for longer.
func (a Action) MayExtendLease() bool {
	switch a.Verb {
	case VerbRegister, VerbClaim, VerbRenew:
		return true
	default:
		return a.makesKeep
	}
}

// scopes lists everything that the action is about.
func (a Action) scopes() []scope.Scope {
	if a.Scope.IsZero() {
		return a.others
	}
	return append([]scope.Scope{a.Scope}, a.others...)
}

// Submit asks for one or several scopes at once. If they are busy and r.Wait allows it, the request
// joins their queues.
func Submit(r Submission) Action {
	scopes := r.Waiter.Scopes()
	a := Action{
		Verb:       VerbAcquire,
		Session:    r.Waiter.Session,
		Holder:     r.Waiter.Holder.Kind,
		waiter:     r.Waiter.ID,
		former:     r.Former,
		operation:  r.Waiter.Lineage,
		wholeQueue: r.Waiter.Mode == lease.ModeCancelPrevious || r.Waiter.Replaceable,
		request:    &r.Waiter,
		queueRule:  func(s *txState, f lease.Facts) lease.Answer { return s.submitRequest(f, r) },
	}
	if len(scopes) > 0 {
		a.Scope, a.others = scopes[0], scopes[1:]
	}
	// Processes of a former holder may still run, and a reset or a reconciliation must know of them.
	a.evidence = r.Waiter.Purpose == lease.Clean || r.Waiter.Purpose == lease.Reconcile
	a.allReservations = slices.ContainsFunc(r.Waiter.Asks, func(a waitqueue.Ask) bool { return a.Reservation != "" })
	for _, g := range r.GivesUp {
		a.others = append(a.others, g.Scope)
	}
	if r.Wait > 0 {
		a.lineage = r.Waiter.Lineage
	}
	return a
}

// RejectInvalid rejects a request that its policies do not admit.
func RejectInvalid(w waitqueue.Waiter, why string) Action {
	return Action{Verb: VerbAcquire, Scope: w.Asks[0].Scope, Session: w.Session, Holder: w.Holder.Kind, request: &w,
		queueRule: func(*txState, lease.Facts) lease.Answer {
			return lease.Answer{Code: lease.Rejected, Reason: lease.InvalidRequest, Detail: why}
		}}
}

// Cancel removes a request for these scopes from its queues.
func Cancel(scopes []scope.Scope, session, nonce, request string) Action {
	return Action{Verb: VerbCancel, Scope: scopes[0], others: scopes[1:], Session: session, waiter: request,
		queueRule: func(s *txState, f lease.Facts) lease.Answer { return s.cancelWaiter(f, session, nonce, request) }}
}

// Refuse removes a request from its queues on the authority's own decision.
func Refuse(w waitqueue.Waiter, why lease.Reason, detail string) Action {
	scopes := w.Scopes()
	return Action{Verb: VerbCancel, Scope: scopes[0], others: scopes[1:], waiter: w.ID, mayDeadlock: why == lease.Deadlock,
		queueRule: func(s *txState, f lease.Facts) lease.Answer {
			current, ok := s.lookupWaiter(w.ID)
			if !ok || current.State != waitqueue.Waiting {
				return lease.Answer{Code: lease.AlreadyEnded}
			}
			s.dequeueWaiter(f, current, why, detail)
			return lease.Answer{Code: lease.Done}
		}}
}

// HandOn ends a lease and gives its scope to a request that waits for it, in
// one step: both or nothing.
func HandOn(s scope.Scope, r lease.ReleaseRequest, to string) Action {
	return Action{Verb: VerbHandOn, Scope: s, Session: r.Session, waiter: to,
		queueRule: func(st *txState, f lease.Facts) lease.Answer { return st.handLeaseToWaiter(f, s, r, to) }}
}

// Serve serves the queues of scopes with all of them locked.
func Serve(scopes []scope.Scope) Action {
	return Action{Verb: VerbSettle, Scope: scopes[0], others: scopes[1:], overdue: true,
		queueRule: func(s *txState, f lease.Facts) lease.Answer {
			s.lockForRecheck(f, scopes)
			for _, sc := range scopes {
				s.settleScope(f, sc, "")
			}
			return lease.Answer{Code: lease.Done}
		}}
}

// Claim confirms a grant.
func Claim(s scope.Scope, r lease.Ref) Action {
	return Action{Verb: VerbClaim, Scope: s, Session: r.Session,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Claim(f, p, c, r)
		}}
}

// Renew moves the time limit of a lease to now plus extend.
func Renew(s scope.Scope, r lease.Ref, extend time.Duration) Action {
	return Action{Verb: VerbRenew, Scope: s, Session: r.Session,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Renew(f, p, c, r, extend)
		}}
}

// Release ends a lease at the request of its holder.
func Release(s scope.Scope, r lease.ReleaseRequest) Action {
	return Action{Verb: VerbRelease, Scope: s, Session: r.Session,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Release(f, p, c, r)
		}}
}

// ForceRelease ends a lease by an operator's decision.
func ForceRelease(s scope.Scope, r lease.ForceReleaseRequest) Action {
	return Action{Verb: VerbForceRelease, Scope: s, evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.ForceRelease(f, p, c, r)
		}}
}

// LowerOrdinal takes back an ordinal that was a mistake.
func LowerOrdinal(s scope.Scope, r lease.LowerOrdinalRequest) Action {
	return Action{Verb: VerbLowerOrdinal, Scope: s,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return f.SettleAndLowerOrdinal(p, c, r)
		}}
}

// Account is the report of a node on a lease of its own that has ended.
func Account(s scope.Scope, r lease.AccountRequest) Action {
	return Action{Verb: VerbAccount, Scope: s, Session: r.Session, evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Account(f, p, c, r)
		}}
}

// RecordResult stores the result that a node sends again, because its release came late or was lost.
func RecordResult(s scope.Scope, r lease.ResultRequest) Action {
	return Action{Verb: VerbRecordResult, Scope: s, Session: r.Session, evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			r.StandInID = deriveLeaseID(f, c.Scope)
			return f.RecordResult(p, c, r)
		}}
}

// RecordPlannedEnd notes when the node of a lease plans to release it.
func RecordPlannedEnd(s scope.Scope, r lease.Ref, in time.Duration) Action {
	return Action{Verb: VerbRecordPlannedEnd, Scope: s, Session: r.Session,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return f.RecordPlannedEnd(c, r, in)
		}}
}

// RestoreLease is the report of a node on a lease that the store may have lost.
func RestoreLease(s scope.Scope, r lease.LostLease) Action {
	return Action{Verb: VerbRestoreLease, Scope: s, evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.RestoreLease(f, p, c, r)
		}}
}

// ReopenAfterCut opens a scope on which every node has reported since the data loss that rec
// describes.
func ReopenAfterCut(rec lease.Record) Action {
	return Action{Verb: VerbRestoreLease, Scope: rec.Scope, evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.ReopenAfterCut(f, p, c, rec)
		}}
}

// Vacate cleans up a scope that now belongs to another site. It ends the expired leases, and lifts the
// block here, because the other site has the block too and decides about it.
func Vacate(s scope.Scope) Action {
	return Action{Verb: VerbSettle, Scope: s, evidence: true, rule: lease.Vacate}
}

// Reconcile claims a scope for an operator who reconciles it.
func Reconcile(s scope.Scope, r lease.ReconcileRequest) Action {
	return Action{Verb: VerbReconcile, Scope: s, Holder: lease.HolderPerson, evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.ReconcileByPerson(f, p, c, r)
		}}
}

// Resolve records what a reconciler saw, and reopens.
func Resolve(s scope.Scope, r lease.ResolveRequest) Action {
	return Action{Verb: VerbResolve, Scope: s, Session: r.Session, evidence: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			ch, a := lease.Resolve(f, p, c, r)
			return reportUnrecordedOrdinals(c, ch, a)
		}}
}

// Register opens or resumes the session of a node. The witnesses must have
// been verified.
func Register(r lease.RegisterRequest, witnesses []Witness) Action {
	return Action{Verb: VerbRegister, Node: r.Node, Witnesses: witnesses,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Register(f, findOpenSession(c, r.Node, r.Tenants), r)
		}}
}

// Close ends a session at the request of its sidecar.
func Close(session, nonce string) Action {
	return Action{Verb: VerbClose, Session: session,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			s, ok := c.Sessions[session]
			if !ok {
				return lease.Change{}, lease.Answer{Code: lease.Rejected, Reason: lease.SessionUnknown, Detail: "session " + session}
			}
			return lease.Close(f, s, nonce)
		}}
}

// Outdate ends a session whose sidecar has seen a newer state than the store has.
func Outdate(session, nonce string) Action {
	return Action{Verb: VerbClose, Session: session,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Outdate(f, c.Sessions[session], nonce)
		}}
}

// ForceReleaseWithApproval is ForceRelease under a policy that may need a second operator's
// approval. requests are the audit lines of earlier requests for the scope. They may be read before
// the transaction: a line never changes, and the rule checks under the lock whether it still applies.
func ForceReleaseWithApproval(s scope.Scope, r lease.ForceReleaseRequest, requests []lease.Audit) Action {
	a := ForceRelease(s, r)
	a.rule = func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
		return lease.ForceReleaseByPeople(f, p, c, r, requests)
	}
	return a
}

// Reopen claims a closed scope for an operator, records the outcomes of its effects and reopens
// it. It does all of this or nothing.
func Reopen(sc scope.Scope, r lease.ReopenRequest) Action {
	return Action{Verb: VerbResolve, Scope: sc, evidence: true,
		queueRule: func(s *txState, f lease.Facts) lease.Answer {
			if refusal, ok := lease.MayReopen(f, s.policyOf(sc), s.buildCase(Action{Scope: sc}), r); !ok {
				return refusal
			}
			step := s.runScopeRule(f, Reconcile(sc, r.Claim()))
			if step.Answer.Code == lease.Acquired {
				step = s.runScopeRule(f, Resolve(sc, r.Resolution()))
			}
			s.defect = step.Defect
			return step.Answer
		}}
}

// DrainByHolder closes a scope to new leases for the holder of a live lease, until an operator lifts
// the drain. id names the drain.
func DrainByHolder(sc scope.Scope, r lease.Ref, id, why string) Action {
	return Action{Verb: VerbReserve, Scope: sc, Session: r.Session, allReservations: true,
		rule: func(f lease.Facts, p lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			ch, held := lease.Renew(f, p, c, r, 0) // a renewal by 0 only checks the caller and its lease
			if held.Code != lease.Renewed {
				return ch, held
			}
			isOpenEndedDrain := func(d reservation.Reservation) bool {
				return d.Kind == reservation.Drain && f.IsInForce(d) && d.ExpiresAt.IsZero()
			}
			if slices.ContainsFunc(c.Promises, isOpenEndedDrain) {
				return ch, lease.Answer{Code: lease.AlreadyEnded, Detail: "the device is drained already"}
			}
			return lease.Reserve(f, p, c, lease.ReserveRequest{Actor: "node:" + held.Lease.Node, Reservation: reservation.Reservation{
				ID: id, Kind: reservation.Drain, On: sc.String(), Owner: held.Lease.Holder.String(), Cause: reservation.Unhealthy, Why: why,
			}})
		}}
}

// VerbRevoke is an operator's revocation of a node.
const VerbRevoke Verb = "revoke"

// Revoke ends the session of a node that may not act any more. It is
// idempotent by its nature.
func Revoke(r lease.RevokeRequest) Action {
	return Action{Verb: VerbRevoke, Node: r.Node,
		rule: func(f lease.Facts, _ lease.Policy, c lease.Case) (lease.Change, lease.Answer) {
			return lease.Revoke(f, findOpenSession(c, r.Node, r.Tenants), r)
		}}
}

// findOpenSession returns the session of the node that has not ended, or nil.
func findOpenSession(c lease.Case, node string, tenants []string) *lease.Session {
	for _, id := range slices.Sorted(maps.Keys(c.Sessions)) {
		if s := c.Sessions[id]; s.Node == node && lease.SameNode(tenants, s.Tenants) && s.End == lease.SessionOpen {
			return &s
		}
	}
	return nil
}

// DropIfSessionExpired removes a request from its queues during an expiry pause, because another process of
// its node has asked for a session. A live session keeps its requests, so a clone cancels none.
func DropIfSessionExpired(w waitqueue.Waiter) Action {
	a := Refuse(w, lease.SessionExpired, "its session has expired, and another process of its node asks for one")
	refuse := a.queueRule
	a.queueRule = func(s *txState, f lease.Facts) lease.Answer {
		if v, _ := s.lookupSession(w.Session); f.Alive(v) {
			return lease.Answer{Code: lease.Busy, Detail: "its session is alive"}
		}
		return refuse(s, f)
	}
	a.Session = w.Session
	return a
}

// VerbStoreResponse stores the response of a call that has run outside a transaction.
const VerbStoreResponse Verb = "store-response"

// StoreResponse changes no record. The result of its command has text as its detail.
func StoreResponse(text string) Action {
	return Action{Verb: VerbStoreResponse,
		queueRule: func(*txState, lease.Facts) lease.Answer { return lease.Answer{Code: lease.Done, Detail: text} }}
}

// Needs says what a transaction for cmds must lock and load. Commands with an
// ID appear in Batch.Commands in their order.
func Needs(cmds []Command) store.Batch {
	var b store.Batch
	waiters := uniqueSet[string]{}
	lineages := uniqueSet[string]{}
	wholes := uniqueSet[scope.Scope]{}
	scopes := uniqueSet[scope.Scope]{}
	sessions := uniqueSet[string]{}
	nodes := uniqueSet[string]{}
	freezes := uniqueSet[string]{}
	keys := uniqueSet[idempotency.Name]{}
	for _, c := range cmds {
		if c.ID != "" {
			b.Commands = append(b.Commands, c.Command)
		}
		for _, sc := range c.Action.scopes() {
			scopes.appendIfNew(&b.Scopes, sc)
		}
		waiters.appendIfNew(&b.Waiters, c.Action.waiter)
		waiters.appendIfNew(&b.Waiters, c.Action.former)
		for _, lineage := range lease.Wholes(c.Action.lineage) {
			lineages.appendIfNew(&b.Lineages, lineage)
		}
		if c.Action.wholeQueue {
			for _, sc := range c.Action.scopes() {
				wholes.appendIfNew(&b.Whole, sc)
			}
		}
		b.Overdue = b.Overdue || c.Action.overdue
		b.Rings = b.Rings || c.Action.mayDeadlock
		sessions.appendIfNew(&b.Sessions, c.Action.Session)
		nodes.appendIfNew(&b.Nodes, c.Action.Node)
		freezes.appendIfNew(&b.Freezes, c.Action.freeze)
		keys.appendIfNew(&b.Keys, c.Action.key)
		b.Evidence = b.Evidence || c.Action.evidence
		b.Calendar = b.Calendar || c.Action.allReservations
		for _, w := range c.Action.Witnesses {
			scopes.appendIfNew(&b.Scopes, w.Scope)
		}
	}
	return b
}

// uniqueSet collects distinct values; the zero value of T is left out.
type uniqueSet[T comparable] map[T]bool

func (s uniqueSet[T]) appendIfNew(to *[]T, v T) {
	var zero T
	if v == zero || s[v] {
		return
	}
	s[v] = true
	*to = append(*to, v)
}

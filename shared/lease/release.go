package lease

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
)

// Quiescence is the holder's report that its gate is closed, its connections are cut and
// no call of the lease is in flight. Unknown counts the effects without a known outcome.
type Quiescence struct {
	Unknown int
	// Left has those effects, as far as they fit into a message. Settled ones follow: those that the authority
	// may still believe open, and the last ones of the job. Read listUnknown for the former alone.
	Left    []effect.Effect
	Partial bool // the holder's journal does not reach back to the grant: there may be more

	// Interrupted says that the job did not end by itself: it was cancelled, has crashed, or has lost its lease.
	Interrupted bool `json:",omitempty"`
	// SentNoWrite says that the job could act only through its sidecar, and has sent nothing that may be a write.
	SentNoWrite bool `json:",omitempty"`
}

// listUnknown returns the effects of Left that have no outcome.
func (q Quiescence) listUnknown() []effect.Effect { return filter(q.Left, lacksOutcome) }

// ReleaseRequest ends a lease by its holder.
type ReleaseRequest struct {
	Ref
	Why        EndReason // Released, CallerGone, or HandedOff by a rule that grants the scope on
	Quiescence Quiescence
	Succeeded  bool // the operation did what it was for: older ones are outdated from now on
	Unfenced   bool // the sidecar admitted no request of the job. It changes only EndDetail

	Result     JobResult  // only shown to users
	SentWrites WriteCount // the same
}

// Release ends the lease that r names. The holder's quiescence receipt waives the lock delay
// (DESIGN 4.6). An expired session may release too, because a sidecar that has lost a lease still
// settles and releases it (DESIGN 4.7).
//
// The end is clean if no effect is Unknown and the journal reaches back to the grant. That also holds
// if the holder's process has died, because the receipt says that every write got a response. Under
// the policy clean, the holder must also have asked for the release. With Policy.CoversInterruptions, its job
// must have ended by itself.
//
// A retry answers AlreadyEnded and changes nothing (FC-10). If another process has resumed the session,
// the former one is refused with WrongNonce: its report says nothing about the gate of the new process.
func Release(f Facts, p Policy, c Case, r ReleaseRequest) (Change, Answer) {
	return f.releaseLease(p, c, r, hookNotRun)
}

// releaseLease is Release. hook says what the reset hook has done under the lease.
func (f Facts) releaseLease(p Policy, c Case, r ReleaseRequest, hook hookResult) (Change, Answer) {
	if refused := r.checkFields(); refused != nil {
		return Change{}, *refused
	}
	s, ok := c.Sessions[r.Session]
	if !ok {
		return Change{}, newRejection(SessionUnknown, unknownSessionDetail(r.Session))
	}
	if s.Nonce != r.Nonce {
		return Change{}, s.resumedAnswer()
	}
	l, ok := c.findLease(r.Ref)
	if !ok {
		return Change{}, Answer{
			Code:    AlreadyEnded,
			Epoch:   c.Scope.Epoch,
			Version: s.Version(f.Generation),
			Detail:  fmt.Sprintf("lease %s with epoch %d has ended already", r.Lease, r.Epoch),
		}
	}
	l.clearSurvivors()
	l.markJobEnd(r.Result, r.SentWrites)
	l.noteInterruption(p, r.Quiescence)
	how := endDetails{
		by:        "node " + s.Node,
		detail:    r.Quiescence.describeCounts(),
		receipt:   r.Quiescence,
		accounted: !r.Quiescence.Partial,
		clean:     r.Quiescence.Unknown == 0 && !r.Quiescence.Partial,
		hook:      hook,
	}
	if r.Unfenced && how.clean && l.State == Live {
		how.detail = "its sidecar fenced no request"
	}
	if f.needsTime(p, c.Scope, l) {
		how.clean = false
	}
	why := r.Why
	switch l.State {
	case Draining: // the first reason stays; this is the receipt it waited for
		why = l.EndReason
		how.by = l.EndedBy
		how.detail = joinDetail(l.EndDetail, how.detail)
		if why == ForcedUnreconciled { // the operator has accepted what is left
			how.clean = true
		}
	case Granted:
		how.clean = true // nothing ran under it
	case Live, Ended:
	}
	if l.State != Granted && p.needsResetAfter(why) {
		how.clean = false
	}
	ch := f.endLease(p, c, l, s, why, how)
	ch.Evidence = f.evidenceFromEffects(l, r.Quiescence.Left)
	if r.Succeeded && l.Ordinal != 0 {
		rec := c.Apply(ch).Scope
		ch = ch.merge(rec.recordSuccess(l.Ordinal, l.Epoch))
	}
	ended := ch.Leases[0]
	return ch, Answer{Code: Done, Lease: &ended, Epoch: c.Scope.Epoch, Version: ch.Sessions[0].Version(f.Generation)}
}

func (r ReleaseRequest) checkFields() *Answer {
	if r.Why != Released && r.Why != CallerGone && r.Why != HandedOff {
		detail := fmt.Sprintf("why %q: must be %s, %s or %s", r.Why, Released, CallerGone, HandedOff)
		return new(newRejection(InvalidRequest, detail))
	}
	return r.Quiescence.checkFields()
}

func (q Quiescence) checkFields() *Answer {
	if q.Unknown < 0 {
		return new(newRejection(InvalidRequest, fmt.Sprintf("unknown effects %d: must not be negative", q.Unknown)))
	}
	return nil
}

func joinDetail(a, b string) string {
	if a == "" || b == "" {
		return a + b
	}
	return a + "; " + b
}

// ResultRequest repeats what the release of a lease had to say. That release came after the end of the
// lease, was never sent, or was lost with a part of the store. Session is the present one of the node.
type ResultRequest struct {
	Session     string
	Nonce       string
	Lease       string
	Epoch       epoch.Epoch
	Ordinal     uint64 // the ordinal that has succeeded; 0: none
	ResetFailed string // why the reset hook failed; empty: it did not
	// Survivors names processes that still run under the lease. Such a request says nothing else, and comes
	// before the release.
	Survivors string
	// StandInID is a fresh lease id, which the authority sets. Without it, no HealingHook retries on an open scope.
	StandInID string `json:"-"`
}

// namesLease reports whether r is about l, and l is a lease of the node that has sent r.
func (r ResultRequest) namesLease(l Lease, node string) bool {
	return l.ID == r.Lease && l.Epoch == r.Epoch && l.Node == node
}

// checkReporter rejects a report that is not from the present process of s. An expired session may report.
func (s Session) checkReporter(id, nonce string) *Answer {
	switch {
	case s.ID == "":
		return new(newRejection(SessionUnknown, unknownSessionDetail(id)))
	case s.Nonce != nonce:
		return new(s.resumedAnswer())
	}
	return nil
}

// RecordResult records the ordinal of a lease, and quarantines its scope after a failed reset, as the
// release would have done (DESIGN 5.9). It ends no lease and opens no scope. A failed reset no longer
// counts once its lease is settled and the scope was granted again. A retry answers AlreadyEnded.
func RecordResult(f Facts, c Case, r ResultRequest) (Change, Answer) {
	return f.RecordResult(Policy{}, c, r)
}

// RecordResult is the function RecordResult under a policy. The failure of a HealingHook quarantines no scope:
// the hook runs again.
func (f Facts) RecordResult(p Policy, c Case, r ResultRequest) (Change, Answer) {
	s := c.Sessions[r.Session]
	if refused := s.checkReporter(r.Session, r.Nonce); refused != nil {
		return Change{}, *refused
	}
	if r.Survivors != "" {
		return f.recordSurvivors(c, s, r)
	}
	isOwn := func(l Lease) bool { return r.namesLease(l, s.Node) }
	isOpenOrUnsettled := slices.ContainsFunc(c.Leases, isOwn) || slices.ContainsFunc(c.Unsettled, isOwn)
	if refused := f.CheckOwnedHere(c.Scope.Scope); refused != nil && !isOpenOrUnsettled {
		return Change{}, *refused
	}
	var ch Change
	by := "node " + s.Node
	rec := c.Scope
	if r.Ordinal > rec.Ordinal && !rec.Lowering.TakesBack(r.Epoch) {
		l := Lease{ID: r.Lease, Scope: rec.Scope, Node: s.Node, Epoch: r.Epoch, Ordinal: r.Ordinal}
		ch = rec.recordSuccess(r.Ordinal, r.Epoch)
		ch.Audit = f.auditRecordedOrdinal(by, rec, l)
	}
	isRetried := p.retriesReset(c) && (rec.State == Blocked || isOpenOrUnsettled)
	hasFailedLast := r.ResetFailed != "" && (isOpenOrUnsettled || r.Epoch >= rec.Epoch)
	if hasFailedLast && !isRetried && rec.State != Quarantined {
		ch = ch.merge(f.recordLateResetFailure(p, c.Apply(ch), by, r))
	}
	if ch.Scope == nil {
		return ch, Answer{Code: AlreadyEnded, Epoch: rec.Epoch, Detail: "the result of lease " + r.Lease + " changes nothing"}
	}
	return ch, Answer{Code: Done, Epoch: rec.Epoch}
}

package lease

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/effect"
)

// Quiescence is the holder's report that its gate is closed, its connections are cut and
// no call of the lease is in flight. Unknown counts the effects without a known outcome.
type Quiescence struct {
	Unknown int
	// Left has those effects, as far as they fit into a message. Settled ones follow: those that the authority
	// may still believe open, and the last ones of the job. Read listUnknown for the former alone.
	Left []effect.Effect
	// Partial says that the holder's journal does not reach back to the grant, so there may be more effects.
	Partial bool

	// Interrupted says that the job did not end by itself: it was cancelled, has crashed, or has lost its lease.
	Interrupted bool `json:",omitempty"`
	// IsJob says that the interrupted holder was a job that had started, and no controller. JSON keeps its former name.
	IsJob bool `json:"FromCLI,omitempty"`
	// SentNoWrite says that the job could act only through its sidecar, and has sent nothing that may be a write.
	SentNoWrite bool `json:",omitempty"`
}

// listUnknown returns the effects of Left that have no outcome.
func (q Quiescence) listUnknown() []effect.Effect { return filter(q.Left, lacksOutcome) }

// ReleaseRequest ends a lease by its holder.
type ReleaseRequest struct {
	Ref
	// Why is Released or CallerGone. A rule that grants the scope to the next holder sets HandedOff.
	Why        EndReason
	Quiescence Quiescence
	// Succeeded says that the operation has done what it was for. Older ones are outdated from now on.
	Succeeded bool
	// Unfenced says that the sidecar has admitted no request of the job. It changes only EndDetail.
	Unfenced bool

	// Result and SentWrites are only shown to users.
	Result     JobResult
	SentWrites WriteCount
}

// Release ends the lease that r names at once. No lock delay is needed, because the holder reports that nothing
// acts under the lease any more (DESIGN 4.6). An expired session may release too, because a sidecar that has
// lost a lease still settles and releases it (DESIGN 4.7).
//
// The end is clean if no effect is Unknown and the journal reaches back to the grant. That also holds
// if the holder's process has died, because its report says that every write got a response. Under
// the policy clean, the holder must also have asked for the release. Under the policy reconcile, an
// interrupted job can block the scope too: see interruption.go.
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
	why, how := f.judgeRelease(p, c.Scope, l, s, r)
	how.hook = hook
	ch := f.endLease(p, c, l, s, why, how)
	ch.Evidence = f.evidenceFromEffects(l, r.Quiescence.Left)
	if r.Succeeded && l.Ordinal != 0 {
		rec := c.Apply(ch).Scope
		ch = ch.merge(rec.recordSuccess(l.Ordinal, l.Epoch))
	}
	ended := ch.Leases[0]
	return ch, Answer{Code: Done, Lease: &ended, Epoch: c.Scope.Epoch, Version: ch.Sessions[0].Version(f.Generation)}
}

// judgeRelease decides the reason of the end, and whether it is clean.
func (f Facts) judgeRelease(p Policy, rec Record, l Lease, s Session, r ReleaseRequest) (EndReason, endDetails) {
	how := endDetails{
		by:        "node " + s.Node,
		detail:    r.Quiescence.describeCounts(),
		receipt:   r.Quiescence,
		accounted: !r.Quiescence.Partial,
		clean:     r.Quiescence.Unknown == 0 && !r.Quiescence.Partial,
	}
	if r.Unfenced && how.clean && l.State == Live {
		how.detail = "its sidecar fenced no request"
	}
	if f.blocksAsInterrupted(p, rec, l) {
		how.clean = false
	}
	why := r.Why
	switch l.State {
	case Draining:
		// The drain has waited for this report, and its reason stays.
		why = l.EndReason
		how.by = l.EndedBy
		how.detail = joinDetail(l.EndDetail, how.detail)
		if why == ForcedUnreconciled {
			how.clean = true // The operator has accepted what is left.
		}
	case Granted:
		how.clean = true // Nothing has run under it.
	case Live, Ended:
	}
	if l.State != Granted && p.forEndOf(l).needsResetAfter(why) {
		how.clean = false
	}
	return why, how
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

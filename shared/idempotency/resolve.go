package idempotency

import (
	"fmt"
	"strings"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// ResolveRequest is an operator's decision about an unknown outcome. Attempt is the one that
// the operator has seen as unknown.
type ResolveRequest struct {
	Name    Name
	Attempt string
	Actor   string
	Outcome Outcome
	Seen    string // what the operator saw, for others
	Rerun   bool   // with FailedTerminal: nothing has happened, and a retry may execute
}

// Resolve stores what an operator saw as the outcome; a retry changes nothing. It needs the
// attempt, so that nobody resolves a request without having checked it.
func Resolve(f lease.Facts, p Policy, c Case, r ResolveRequest) (Change, Answer) {
	if bad := r.checkFields(); bad != nil {
		return Change{}, *bad
	}
	ch, rec := markUnknownIfOwnerLost(f, c)
	a := recordToAnswer(rec)
	switch {
	case rec.State == "":
		return ch, a
	case rec.Attempt != r.Attempt:
		a.Code, a.Detail = NotOwner, fmt.Sprintf("the key belongs to attempt %s on node %s, not to %s", rec.Attempt, rec.Node, r.Attempt)
		return ch, a
	case rec.Resolution != nil && rec.outcome().Same(r.Outcome) && rec.Resolution.Rerun == r.Rerun:
		a.Code, a.Detail = Resolved, "it was resolved already, by "+rec.Resolution.By
		a.Reason = lease.Unchanged
		return ch, a
	case rec.State != Unknown:
		a.Code, a.Detail = NotUnknown, "the outcome is known: "+string(rec.State)
		if r.contradicts(rec) {
			a.Reason = lease.OutcomeConflict
		}
		return ch, a
	}
	rec.setOutcome(f, p, r.Outcome)
	rec.Resolution = &Resolution{By: r.Actor, Seen: r.Seen, At: f.Stamp(), Rerun: r.Rerun}
	reason := fmt.Sprintf("attempt %s is %s: %q: %s", rec.Attempt, rec.State, rec.Ref, r.Seen)
	line := newAuditLine(f, rec, r.Actor, auditaction.IdempotencyResolved, reason)
	return Change{Record: &rec, Audit: append(ch.Audit, line)}, Answer{Code: Resolved, Record: &rec}
}

// contradicts reports whether a retry would get something else from r than from the stored outcome.
func (r ResolveRequest) contradicts(rec Record) bool {
	if rec.State == InProgress {
		return false
	}
	hasOtherRerun := rec.Resolution != nil && rec.Resolution.Rerun != r.Rerun
	hasOtherRef := r.Outcome.Ref != "" && r.Outcome.Ref != rec.Ref
	return rec.State != r.Outcome.State || hasOtherRerun || hasOtherRef
}

func (r ResolveRequest) checkFields() *Answer {
	var a Answer
	switch err := r.Outcome.validate(r.Rerun, Succeeded, FailedTerminal); {
	case err != nil:
		a = errorToRejection(err)
	case r.Actor == "":
		a = invalidFieldAnswer("actor", r.Actor, "must name the operator who resolves it")
	case strings.TrimSpace(r.Seen) == "":
		a = invalidFieldAnswer("seen", r.Seen, "must say what you saw")
	default:
		return nil
	}
	return &a
}

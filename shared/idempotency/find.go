package idempotency

import (
	"fmt"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// Caller is a process that asks about a key, with the request that it has.
type Caller struct {
	Session string
	Nonce   string
	Name    Name
	Digest  Digest
}

// findRecordForCaller is the only way from a caller to the record. It checks the caller, notes a lost
// owner, and compares the digests. A refused caller sees no record.
func findRecordForCaller(f lease.Facts, c Case, r Caller) (Change, Record, *Answer) {
	if err := r.Name.Check(); err != nil {
		refused := errorToRejection(err)
		return Change{}, Record{}, &refused
	}
	if r.Digest == (Digest{}) {
		refused := invalidFieldAnswer("digest", "", "must be the digest of the request")
		return Change{}, Record{}, &refused
	}
	if refused := f.CheckSession(c.Sessions[r.Session], r.Session, r.Nonce); refused != nil {
		return Change{}, Record{}, &Answer{Code: Rejected, Reason: refused.Reason, Detail: refused.Detail}
	}
	ch, rec := markUnknownIfOwnerLost(f, c)
	if rec.State != "" && !matchesNameAndDigest(rec, r) {
		return ch, Record{}, &Answer{Code: Conflict, Detail: "the idempotency key was used for another request, at " + timetext.Format(rec.BegunAt.UTC())}
	}
	return ch, rec, nil
}

// matchesNameAndDigest is the only comparison of a request with a record (FC-67).
func matchesNameAndDigest(rec Record, r Caller) bool {
	return rec.Name == r.Name && rec.Digest == r.Digest
}

// markUnknownIfOwnerLost returns the record with an unknown outcome when its owner is lost, and the change
// that stores this. It must be stored: the return of the owner must not undo what other
// callers were told (FC-66).
func markUnknownIfOwnerLost(f lease.Facts, c Case) (Change, Record) {
	rec := c.Record
	if rec.State != InProgress || !isOwnerLost(f, c.Sessions[rec.Session]) {
		return Change{}, rec
	}
	rec.State, rec.EndedAt = Unknown, f.Stamp()
	why := fmt.Sprintf("session %s ended before attempt %s had an outcome", rec.Session, rec.Attempt)
	return Change{Record: &rec, Audit: []lease.Audit{newAuditLine(f, rec, lease.Authority, auditaction.IdempotencyUnknown, why)}}, rec
}

// isOwnerLost reports whether no execution of a session can continue. A paused command may resume for the
// grace of an open session, and a fifth more by a slow clock. That time counts like the lock delay, so
// that a step of the store's clock does not shorten it.
func isOwnerLost(f lease.Facts, owner lease.Session) bool {
	if owner.End == lease.SessionOpen {
		owner.LockDelay = max(owner.LockDelay, f.LockDelay) + owner.LongestGrace()
	}
	return f.Silent(owner)
}

// At returns the record as the next caller will find it, for users. owner is the session
// that executes the request.
func At(f lease.Facts, rec Record, owner lease.Session) Record {
	_, rec = markUnknownIfOwnerLost(f, Case{Record: rec, Sessions: map[string]lease.Session{rec.Session: owner}})
	return rec
}

func newAuditLine(f lease.Facts, rec Record, actor, action, why string) lease.Audit {
	return lease.Audit{At: f.Stamp(), Actor: actor, Action: action, Scope: rec.Name.String(), Node: rec.Node, Reason: why}
}

// Inspect returns the state of a request, and begins nothing.
func Inspect(f lease.Facts, c Case, r Caller) (Change, Answer) {
	if refused := checkOwnedByThisSite(f, r.Name); refused != nil {
		return Change{}, *refused
	}
	ch, rec, refused := findRecordForCaller(f, c, r)
	if refused != nil {
		return ch, *refused
	}
	return ch, recordToAnswer(rec)
}

func recordToAnswer(rec Record) Answer {
	a := Answer{Record: &rec}
	switch rec.State {
	case InProgress:
		a.Code, a.Detail = Running, fmt.Sprintf("node %s has been executing it since %s", rec.Node, timetext.Format(rec.BegunAt.UTC()))
	case Succeeded, FailedTerminal:
		a.Code = Replayed
	case Unknown:
		a.Code, a.Detail = IsUnknown, fmt.Sprintf("the outcome of attempt %s on node %s is unknown; check the service before you retry", rec.Attempt, rec.Node)
	default:
		return Answer{Code: NotFound, Detail: "no such request has begun, or its record was deleted"}
	}
	return a
}

func invalidFieldAnswer(field, value, allowed string) Answer {
	return errorToRejection(&InvalidError{Field: field, Value: value, Allowed: allowed})
}

func errorToRejection(err error) Answer {
	return Answer{Code: Rejected, Reason: lease.InvalidRequest, Detail: err.Error()}
}

package idempotency

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// Caller is a process that asks about a key, with the request that it has.
type Caller struct {
	Session string
	Nonce   string
	Name    Name
	Digest  Digest
}

// find is the only way from a caller to the record. It checks the caller, notes a lost
// owner, and compares the digests. A refused caller sees no record.
func find(f lease.Facts, c Case, r Caller) (Change, Record, *Answer) {
	if err := r.Name.Check(); err != nil {
		no := rejected(err)
		return Change{}, Record{}, &no
	}
	if r.Digest == (Digest{}) {
		no := invalid("digest", "", "must be the digest of the request")
		return Change{}, Record{}, &no
	}
	if no := f.Speaks(c.Sessions[r.Session], r.Session, r.Nonce); no != nil {
		return Change{}, Record{}, &Answer{Code: Rejected, Reason: no.Reason, Detail: no.Detail}
	}
	ch, rec := notice(f, c)
	if rec.State != "" && !same(rec, r) {
		return ch, Record{}, &Answer{Code: Conflict, Detail: "the idempotency key was used for another request, at " + rec.BegunAt.Format(time.RFC3339)}
	}
	return ch, rec, nil
}

// same is the only comparison of a request with a record (FC-67).
func same(rec Record, r Caller) bool { return rec.Name == r.Name && rec.Digest == r.Digest }

// notice returns the record with an unknown outcome when its owner is lost, and the change
// that stores this. It must be stored: the return of the owner must not undo what other
// callers were told (FC-66).
func notice(f lease.Facts, c Case) (Change, Record) {
	rec := c.Record
	if rec.State != InProgress || !f.Silent(c.Sessions[rec.Session]) {
		return Change{}, rec
	}
	rec.State, rec.EndedAt = Unknown, f.Stamp()
	why := fmt.Sprintf("session %s ended before attempt %s had an outcome", rec.Session, rec.Attempt)
	return Change{Record: &rec, Audit: []lease.Audit{audit(f, rec, lease.Authority, "unknown", why)}}, rec
}

// At returns the record as the next caller will find it, for people. owner is the session
// that executes the request.
func At(f lease.Facts, rec Record, owner lease.Session) Record {
	_, rec = notice(f, Case{Record: rec, Sessions: map[string]lease.Session{rec.Session: owner}})
	return rec
}

func audit(f lease.Facts, rec Record, actor, what, why string) lease.Audit {
	return lease.Audit{At: f.Stamp(), Actor: actor, Action: "idempotency-" + what, Scope: rec.Name.String(), Node: rec.Node, Reason: why}
}

// Inspect tells what has become of a request, and begins nothing.
func Inspect(f lease.Facts, c Case, r Caller) (Change, Answer) {
	if no := elsewhere(f, r.Name); no != nil {
		return Change{}, *no
	}
	ch, rec, no := find(f, c, r)
	if no != nil {
		return ch, *no
	}
	return ch, tell(rec)
}

// tell says what is known of a request.
func tell(rec Record) Answer {
	a := Answer{Record: &rec}
	switch rec.State {
	case InProgress:
		a.Code, a.Detail = Running, fmt.Sprintf("node %s has been executing it since %s", rec.Node, rec.BegunAt.Format(time.RFC3339))
	case Succeeded, FailedTerminal:
		a.Code = Replayed
	case Unknown:
		a.Code, a.Detail = IsUnknown, fmt.Sprintf("the outcome of attempt %s on node %s is unknown; check the service before you retry", rec.Attempt, rec.Node)
	default:
		return Answer{Code: NotFound, Detail: "no such request has begun, or its record was deleted"}
	}
	return a
}

func invalid(field, value, allowed string) Answer {
	return rejected(&InvalidError{Field: field, Value: value, Allowed: allowed})
}

func rejected(err error) Answer {
	return Answer{Code: Rejected, Reason: lease.InvalidRequest, Detail: err.Error()}
}

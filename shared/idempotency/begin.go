package idempotency

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
)

// BeginRequest asks to execute. Attempt is a fresh ULID; it becomes the identity of
// the execution when the answer is Begun.
type BeginRequest struct {
	Caller
	Attempt string
	// Running: the caller was told to execute before, and repeats that because the authority may
	// have lost it with a part of its history.
	Running bool
	// RetryFailed: the caller wants to execute the request again if its outcome is a failure.
	RetryFailed bool
}

// Begin lets one caller execute a request, and returns the state of that execution to all
// others. An attempt that missed the answer can ask again. A key under which nothing was
// ever executed is free for another request: the first one may have been a typing error.
func Begin(f lease.Facts, p Policy, c Case, r BeginRequest) (Change, Answer) {
	if no := elsewhere(f, r.Name); no != nil {
		return Change{}, *no
	}
	former := c.Record.Session
	if r.RetryFailed || r.Running { // what runs after a failure was such a retry
		p = p.forRetry()
	}
	c.Record = follow(c, r)
	ch, rec, no := find(f, c, r.Caller)
	switch {
	case no != nil && (no.Code != Conflict || !unused(c.Record)):
		return ch, *no
	case r.Attempt == "":
		return ch, invalid("attempt", "", "must be a new ULID")
	case rec.State == InProgress && rec.Attempt == r.Attempt && rec.Session == r.Session:
		if rec.Session != former {
			ch.Record = &rec
		}
		return ch, Answer{Code: Begun, Record: &rec}
	case rec.State != "" && (rec.Attempt == r.Attempt || !free(p, rec) || r.Running && r.Attempt < rec.Attempt):
		return ch, repeated(p, rec)
	case f.Switchover: // what is written now may not be in the database that comes
		return ch, Answer{Code: Rejected, Reason: lease.Switchover, Detail: "a planned switchover of the database is under way: no request begins until it is over"}
	case !r.Running && f.Forgotten() > 0:
		return ch, mayRun(f.Forgotten())
	}
	if no := barred(f, r.Name); no != nil && !r.Running {
		return ch, *no
	}
	next := begun(f, c, r.Caller, r.Attempt)
	ch = Change{Record: &next}
	if r.RetryFailed && rec.State != "" && !unused(rec) {
		ch.Audit = []lease.Audit{audit(f, next, actor(next.Node), "retried", fmt.Sprintf("attempt %s follows attempt %s, which failed: %q", next.Attempt, rec.Attempt, rec.Ref))}
	}
	return ch, Answer{Code: Begun, Record: &next}
}

// begun returns the record of a new execution.
func begun(f lease.Facts, c Case, r Caller, attempt string) Record {
	owner := c.Sessions[r.Session]
	return Record{
		Name: r.Name, Digest: r.Digest, State: InProgress, Attempt: attempt,
		Session: owner.ID, Node: owner.Node, BegunAt: f.Stamp(),
	}
}

// mayRun refuses a request that the store does not know after a cut of history. The node that
// executes it has this time to say so.
func mayRun(left time.Duration) Answer {
	return Answer{Code: Rejected, Reason: lease.HistoryCut, Detail: fmt.Sprintf(
		"the authority may have lost a part of its history, and another node may be executing this request: try again in %s", (left + time.Second - 1).Truncate(time.Second))}
}

// follow hands the record of an attempt to the session that asks for it again, if the same process
// has replaced its session since. It has missed the answer, so nobody executes the request.
func follow(c Case, r BeginRequest) Record {
	rec, before, now := c.Record, c.Sessions[c.Record.Session], c.Sessions[r.Session]
	if rec.State == InProgress && rec.Attempt == r.Attempt && before.Node == now.Node && before.Nonce == now.Nonce && now.Nonce != "" {
		rec.Session = now.ID
	}
	return rec
}

// repeated answers a repeat. An unknown outcome is reported whatever the policy says. The Detail
// of a replayed failure says why no retry is possible, and is empty if one is.
func repeated(p Policy, rec Record) Answer {
	a := tell(rec)
	switch retry := p.forRetry(); {
	case rec.State != FailedTerminal || free(retry, rec):
	case retry.RetryFailed:
		a.Detail = "its node reported a success after a person had resolved it as failed"
	default:
		a.Detail = "the policy of this operation forbids retries"
	}
	if p.OnDuplicate == Reject && a.Code != IsUnknown {
		a.Code, a.Detail = IsDuplicate, fmt.Sprintf("the policy of this operation refuses repeats; the first request is %s", rec.State)
	}
	return a
}

// unused reports whether the node that had the key says that nothing was executed. The
// same decision of a person frees the key for the same request only: if the node comes
// back and reports an outcome, it must find its record.
func unused(rec Record) bool {
	return free(Policy{}, rec) && rec.Resolution.By == actor(rec.Node)
}

// free reports whether a failure leaves its key free: by policy, or because
// somebody saw that nothing had happened. It does not when its node said afterwards
// that it had succeeded.
func free(p Policy, rec Record) bool {
	if rec.State != FailedTerminal {
		return false
	}
	if rec.Resolution == nil {
		return p.RetryFailed
	}
	contradicted := rec.Late != nil && rec.Late.State == Succeeded && !rec.Late.At.Before(rec.Resolution.At)
	return (p.RetryFailed || rec.Resolution.Rerun) && !contradicted
}

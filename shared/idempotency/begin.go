package idempotency

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// BeginRequest asks to execute. Attempt is a fresh ULID; it becomes the identity of
// the execution when the answer is Begun.
type BeginRequest struct {
	Caller
	Attempt string
	// Running: the caller was told to execute before, and reports that again because the authority may
	// have had a data loss.
	Running bool
	// RetryFailed: the caller wants to execute the request again if its outcome is a failure.
	RetryFailed bool
	// Lineage is the operation that the request belongs to; empty: none.
	Lineage string
}

// Begin lets one caller execute a request, and returns the state of that execution to all
// others. An attempt that missed the response can retry. A key under which nothing was
// ever executed is free for another request: the first one may have been a typing error.
func Begin(f lease.Facts, p Policy, c Case, r BeginRequest) (Change, Answer) {
	if refused := checkOwnedByThisSite(f, r.Name); refused != nil {
		return Change{}, *refused
	}
	former := c.Record.Session
	if r.RetryFailed || r.Running { // what runs after a failure was such a retry
		p = p.forRetryOfFailure()
	}
	c.Record = moveRecordToNewSession(c, r)
	ch, rec, refused := findRecordForCaller(f, c, r.Caller)
	switch {
	case refused != nil && (refused.Code != Conflict || !wasNeverExecuted(c.Record)):
		return ch, *refused
	case r.Attempt == "":
		return ch, invalidFieldAnswer("attempt", "", "must be a new ULID")
	case rec.State == InProgress && rec.Attempt == r.Attempt && rec.Session == r.Session:
		if rec.Session != former {
			ch.Record = &rec
		}
		return ch, Answer{Code: Begun, Record: &rec}
	case rec.State != "" && (rec.Attempt == r.Attempt || !canExecuteAgain(p, rec) || r.Running && r.Attempt < rec.Attempt):
		return ch, duplicateAnswer(p, rec)
	case f.Switchover: // what is written now may be missing in the next database
		return ch, Answer{Code: Rejected, Reason: lease.Switchover, Detail: "a planned switchover of the database is in progress: no request begins until it has ended"}
	case !r.Running && f.Forgotten() > 0:
		return ch, dataLossRejection(f.Forgotten())
	}
	if refused := checkDomainAllowsBegin(f, r.Name, c.Finishing); refused != nil && !r.Running {
		return ch, *refused
	}
	next := newInProgressRecord(f, c, r.Caller, r.Attempt)
	ch = Change{Record: &next}
	if r.RetryFailed && rec.State != "" && !wasNeverExecuted(rec) {
		reason := fmt.Sprintf("attempt %s follows attempt %s, which failed: %q", next.Attempt, rec.Attempt, rec.Ref)
		ch.Audit = []lease.Audit{newAuditLine(f, next, nodeActor(next.Node), auditaction.IdempotencyRetried, reason)}
	}
	return ch, Answer{Code: Begun, Record: &next}
}

// newInProgressRecord returns the record of a new execution.
func newInProgressRecord(f lease.Facts, c Case, r Caller, attempt string) Record {
	owner, begun := c.Sessions[r.Session], f.Stamp()
	if before := c.Record.BegunAt; !begun.After(before) { // Import orders the attempts of a key by this time
		begun = before.Add(time.Microsecond)
	}
	return Record{
		Name:    r.Name,
		Digest:  r.Digest,
		State:   InProgress,
		Attempt: attempt,
		Session: owner.ID,
		Node:    owner.Node,
		BegunAt: begun,
	}
}

// dataLossRejection refuses a request that the store does not know after a data loss. The node that
// executes it has this time to say so.
func dataLossRejection(left time.Duration) Answer {
	return Answer{
		Code:   Rejected,
		Reason: lease.HistoryCut,
		Detail: fmt.Sprintf(
			"the authority may have lost a part of its history, and another node may be executing this request: try again in %s", (left + time.Second - 1).Truncate(time.Second)),
	}
}

// moveRecordToNewSession hands the record of an attempt to the session that asks for it again, if
// the same process has replaced its session since. It has missed the response, so nobody executes the request.
func moveRecordToNewSession(c Case, r BeginRequest) Record {
	rec := c.Record
	before := c.Sessions[c.Record.Session]
	now := c.Sessions[r.Session]
	if rec.State == InProgress && rec.Attempt == r.Attempt && before.Node == now.Node && before.Nonce == now.Nonce && now.Nonce != "" {
		rec.Session = now.ID
	}
	return rec
}

// duplicateAnswer responds to a duplicate. An unknown outcome is reported whatever the policy says. The Detail
// of a replayed failure says why no retry is possible, and is empty if one is.
func duplicateAnswer(p Policy, rec Record) Answer {
	a := recordToAnswer(rec)
	switch retry := p.forRetryOfFailure(); {
	case rec.State != FailedTerminal || canExecuteAgain(retry, rec):
	case retry.RetryFailed:
		a.Detail = "its node reported a success after an operator had resolved it as failed"
	default:
		a.Detail = "the policy of this operation forbids retries"
	}
	if p.OnDuplicate == Reject && a.Code != IsUnknown {
		a.Code, a.Detail = IsDuplicate, fmt.Sprintf("the policy of this operation rejects retries; the first request is %s", rec.State)
	}
	return a
}

// wasNeverExecuted reports whether the node that had the key says that nothing was executed. The
// same decision of an operator frees the key for the same request only: if the node comes
// back and reports an outcome, it must find its record.
func wasNeverExecuted(rec Record) bool {
	return canExecuteAgain(Policy{}, rec) && rec.Resolution.By == nodeActor(rec.Node)
}

// canExecuteAgain reports whether a failure leaves its key free: by policy, or because
// somebody saw that nothing had happened. It does not when its node reported afterwards
// that it had succeeded.
func canExecuteAgain(p Policy, rec Record) bool {
	if rec.State != FailedTerminal {
		return false
	}
	if rec.Resolution == nil {
		return p.RetryFailed
	}
	contradicted := rec.Late != nil && rec.Late.State == Succeeded && !rec.Late.At.Before(rec.Resolution.At)
	return (p.RetryFailed || rec.Resolution.Rerun) && !contradicted
}

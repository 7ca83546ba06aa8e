package idempotency

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"unicode"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

// CompleteRequest reports how an attempt ended: with an outcome, or with Unknown when its
// node lost it. Any session of that node may send it, because the process may have been
// restarted.
type CompleteRequest struct {
	Caller
	Attempt string
	Outcome Outcome
	Rerun   bool // with FailedTerminal: nothing has happened, and a retry may execute
}

// Check fails with *InvalidError for an outcome that no node can report.
func (r CompleteRequest) Check() error {
	return r.Outcome.validate(r.Rerun, Succeeded, FailedTerminal, Unknown)
}

// Complete stores the outcome of an attempt; a retry gets the same response.
// What comes after it counted as unknown is kept beside the record and changes no
// outcome: others may have acted upon that. Nobody has yet if the loss of the session is
// noticed by this request. Then a node that never executed can still free the key.
//
// While others wait after a data loss, an outcome also counts without its beginning.
func Complete(f lease.Facts, p Policy, c Case, r CompleteRequest) (Change, Answer) {
	if err := r.Check(); err != nil {
		return Change{}, errorToRejection(err)
	}
	ch, rec, refused := findRecordForCaller(f, c, r.Caller)
	node := c.Sessions[r.Session].Node
	if refused == nil && !r.Rerun && f.Forgotten() > 0 && (rec.State == "" || rec.Attempt < r.Attempt && canExecuteAgain(p.forRetryOfFailure(), rec)) {
		rec = newInProgressRecord(f, c, r.Caller, r.Attempt)
	}
	switch {
	case refused != nil:
		return ch, *refused
	case rec.State == "":
		return ch, recordToAnswer(rec)
	case rec.Attempt != r.Attempt || rec.Node != node:
		if !r.Rerun { // it may have run twice
			said := fmt.Sprintf("node %s reports its attempt %s as %s: %q, but the key belongs to attempt %s", node, r.Attempt, r.Outcome.State, r.Outcome.Ref, rec.Attempt)
			ch.Audit = append(ch.Audit, newAuditLine(f, rec, nodeActor(node), auditaction.IdempotencyForeign, said))
		}
		return ch, Answer{Code: NotOwner, Detail: fmt.Sprintf("the key belongs to attempt %s on node %s", rec.Attempt, rec.Node)}
	case r.Rerun && c.Record.State == InProgress:
		rec.setOutcome(f, p, r.Outcome)
		rec.Resolution = r.neverExecutedResolution(f, node)
		return Change{Record: &rec}, Answer{Code: Completed, Record: &rec}
	case rec.State == InProgress:
		rec.setOutcome(f, p, r.Outcome)
		if rec.State == Unknown {
			reason := fmt.Sprintf("attempt %s was lost on its node: %s", rec.Attempt, rec.Ref)
			ch.Audit = []lease.Audit{newAuditLine(f, rec, nodeActor(node), auditaction.IdempotencyUnknown, reason)}
		}
		return Change{Record: &rec, Audit: ch.Audit}, Answer{Code: Completed, Record: &rec}
	case rec.outcome().Same(r.Outcome) && r.isRetryOfOwnReport(rec.Resolution):
		return ch, Answer{Code: Completed, Record: &rec}
	case rec.State == Unknown || rec.Resolution != nil:
		return recordLateOutcome(f, ch, rec, r.Outcome)
	}
	return ch, Answer{Code: Rejected, Reason: lease.InvalidRequest, Record: &rec, Detail: fmt.Sprintf("attempt %s was completed before as %s: %q", rec.Attempt, rec.State, rec.Ref)}
}

// nodeActor is a node as the audit log and resolutions name it.
func nodeActor(node string) string { return "node:" + node }

// neverExecutedResolution comes from the node itself, so no operator has to check the service.
func (r CompleteRequest) neverExecutedResolution(f lease.Facts, node string) *Resolution {
	return &Resolution{By: nodeActor(node), Seen: cmp.Or(r.Outcome.Ref, "it was never executed"), At: f.Stamp(), Rerun: true}
}

// isRetryOfOwnReport reports whether the outcome that r names again came from its node.
func (r CompleteRequest) isRetryOfOwnReport(was *Resolution) bool {
	if r.Rerun {
		return was != nil && was.Rerun
	}
	return was == nil
}

// recordLateOutcome keeps the first outcome that was reported too late.
func recordLateOutcome(f lease.Facts, noticed Change, rec Record, said Outcome) (Change, Answer) {
	if rec.Late == nil && said.State.Terminal() {
		rec.Late = &Late{Outcome: said, At: f.Stamp()}
		noticed.Record = &rec
		reason := fmt.Sprintf("attempt %s is %s: %q", rec.Attempt, said.State, said.Ref)
		noticed.Audit = append(noticed.Audit, newAuditLine(f, rec, nodeActor(rec.Node), auditaction.IdempotencyLate, reason))
	}
	return noticed, Answer{Code: Observed, Record: &rec, Detail: "the outcome had been recorded as unknown before; an operator must resolve it"}
}

func (r Record) outcome() Outcome {
	return Outcome{State: r.State, Ref: r.Ref, ExitCode: r.ExitCode}
}

// setOutcome makes an outcome that retries get. Only a terminal one is ever
// forgotten.
func (r *Record) setOutcome(f lease.Facts, p Policy, o Outcome) {
	r.State = o.State
	r.Ref = o.Ref
	r.ExitCode = o.ExitCode
	r.EndedAt = f.Stamp()
	if r.State.Terminal() {
		r.KeepUntil = r.EndedAt.Add(p.Retention)
	}
}

// RefOf makes a text fit for Outcome.Ref: one line, and no longer than that takes.
func RefOf(text string) string {
	line := []rune(strings.TrimSpace(strings.Map(func(r rune) rune {
		if unicode.IsControl(r) {
			return ' '
		}
		return r
	}, strings.ToValidUTF8(text, "\uFFFD"))))
	return string(line[:min(len(line), MaxRef)])
}

// validate refuses an outcome that is none of states, and any but a failure where a retry may execute.
func (o Outcome) validate(rerun bool, states ...State) error {
	switch {
	case !slices.Contains(states, o.State):
		return &InvalidError{Field: "outcome", Value: string(o.State), Allowed: fmt.Sprintf("must be one of %v", states)}
	case o.Ref != "" && !isPrintable(o.Ref, MaxRef):
		return &InvalidError{Field: "ref", Value: o.Ref, Allowed: "must be up to 1024 characters of UTF-8, none of them a control character"}
	case o.ExitCode != 0 && (o.State != FailedTerminal || o.ExitCode < 0 || o.ExitCode > MaxExitCode):
		return &InvalidError{Field: "exit_code", Value: fmt.Sprint(o.ExitCode), Allowed: fmt.Sprintf("must be 1 to %d, with the outcome %s only; leave it out otherwise", MaxExitCode, FailedTerminal)}
	case rerun && o.State != FailedTerminal:
		return &InvalidError{Field: "outcome", Value: string(o.State), Allowed: fmt.Sprintf("must be %s with rerun", FailedTerminal)}
	}
	return nil
}

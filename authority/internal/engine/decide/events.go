package decide

import (
	"fmt"
	"slices"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Events are what a transaction did for the first time, for metrics and logs. No event is in the
// Events of two transactions.
type Events struct {
	Answers  []Answered         // without replays, and without retries of a request that waits or has waited
	Queued   []Queued           // requests that began to wait
	Served   []waitqueue.Waiter // requests that waited, and were granted or have left
	Passed   []Passed
	Ended    []lease.Lease
	Closed   []lease.Record // scopes that became blocked or quarantined
	ResetDue []scope.Scope  // the scopes in Closed that only wait for a routine reset
	Reopened []lease.Record
	Lost     []idempotency.Record // executions whose outcome became unknown
}

// Answered is a command with its result.
type Answered struct {
	Action *Action
	Result *Result
}

// Queued is a request that began to wait, with the response that says what it waits for.
type Queued struct {
	Waiter waitqueue.Waiter
	Answer *lease.Answer
	Holder *lease.Summary // one that it waits for; nil: nobody holds its scopes
}

// EventsOf compares what a transaction has loaded with what it has written. The result points
// into cmds and out.
func EventsOf(cmds []Command, loaded store.Loaded, changes store.Changes, out Outcome) Events {
	ev := Events{Answers: make([]Answered, 0, len(cmds)), Served: out.Served, Passed: out.Passed, Lost: out.Lost}
	queued := map[string]*lease.Answer{}
	for i := range cmds {
		a, r := &cmds[i].Action, &out.Results[i]
		_, stored := loaded.Waiters[a.waiter]
		isRetryOfWaiter := a.Verb == VerbAcquire && (stored || queued[a.waiter] != nil)
		if r.Replayed || isRetryOfWaiter {
			continue
		}
		ev.Answers = append(ev.Answers, Answered{a, r})
		if a.Verb == VerbAcquire && r.Answer.Code == lease.Queued {
			queued[a.waiter] = &r.Answer
		}
	}
	for _, w := range changes.Waiters {
		if answer := queued[w.ID]; answer != nil {
			ev.Queued = append(ev.Queued, Queued{w, answer, findBlockingHolder(w, answer, loaded, changes)})
		}
	}
	ev.Ended = newlyEnded(loaded, out.Ended)
	ev.Closed, ev.Reopened = closedAndReopenedScopes(loaded, changes.Scopes)
	for _, r := range ev.Closed {
		if isClosedOnlyForReset(r, changes) {
			ev.ResetDue = append(ev.ResetDue, r.Scope)
		}
	}
	return ev
}

// isClosedOnlyForReset reports whether the changes have closed a scope although nothing has gone wrong on it.
func isClosedOnlyForReset(r lease.Record, changes store.Changes) bool {
	name := r.Scope.String()
	isDue := slices.ContainsFunc(changes.Audit, func(line lease.Audit) bool {
		return line.Action == auditaction.ResetDue && line.Scope == name
	})
	if !isDue || r.State != lease.Blocked {
		return false
	}
	return !slices.ContainsFunc(changes.Leases, func(l lease.Lease) bool { return l.Scope == r.Scope && l.Unsettled && !l.IsResetDue() })
}

// findBlockingHolder also finds the holder for a request that queues behind others, whose response names none.
func findBlockingHolder(w waitqueue.Waiter, a *lease.Answer, loaded store.Loaded, changes store.Changes) *lease.Summary {
	if a.Holder != nil {
		return a.Holder
	}
	for _, wanted := range w.ScopeRequests {
		isOtherHolder := func(l lease.Lease) bool { return l.Scope == wanted.Scope && l.ID != wanted.Lease }
		for _, leases := range [][]lease.Lease{loaded.Leases[wanted.Scope.ID()], changes.Leases} {
			if i := slices.IndexFunc(leases, isOtherHolder); i >= 0 {
				return &lease.Summary{Scope: wanted.Scope, Lease: leases[i].ID, Holder: leases[i].Holder, Node: leases[i].Node}
			}
		}
	}
	return nil
}

// newlyEnded leaves out the leases that had ended before, and were written again when they were settled.
func newlyEnded(loaded store.Loaded, written []lease.Lease) []lease.Lease {
	if len(loaded.Unsettled) == 0 {
		return written
	}
	hadEnded := map[string]bool{}
	for _, leases := range loaded.Unsettled {
		for _, l := range leases {
			hadEnded[l.ID] = true
		}
	}
	return slices.DeleteFunc(slices.Clone(written), func(l lease.Lease) bool { return hadEnded[l.ID] })
}

func closedAndReopenedScopes(loaded store.Loaded, written []lease.Record) (closed, reopened []lease.Record) {
	wasClosed := map[scope.Scope]lease.ScopeState{}
	for _, r := range loaded.Scopes {
		if r.State != lease.Open {
			wasClosed[r.Scope] = r.State
		}
	}
	for _, r := range written {
		before, was := wasClosed[r.Scope]
		switch {
		case r.State == lease.Open && was:
			reopened = append(reopened, r)
		case r.State != lease.Open && r.State != before:
			closed = append(closed, r)
		}
	}
	return closed, reopened
}

// reportUnrecordedOrdinals tells the caller and the audit log of each success in a resolution whose ordinal
// the scope may lack afterwards (FC-38). c is the case before ch.
func reportUnrecordedOrdinals(c lease.Case, ch lease.Change, a lease.Answer) (lease.Change, lease.Answer) {
	if a.Code != lease.Done {
		return ch, a
	}
	highest := c.Apply(ch).Scope.Ordinal
	for _, e := range ch.Evidence {
		hasSucceeded := e.Observation != nil && e.Observation.Outcome == effect.Succeeded
		if !hasSucceeded || !e.Effect.IsCommand() {
			continue
		}
		why := describeUnrecordedOrdinal(c, e.Effect, highest)
		if why == "" {
			continue
		}
		ch.Audit = append(ch.Audit, lease.Audit{
			At:     e.Observation.At,
			Actor:  e.Observation.By,
			Action: auditaction.OrdinalNotRecorded,
			Scope:  c.Scope.Scope.String(),
			Lease:  e.Effect.Lease,
			Node:   e.Node,
			Epoch:  e.Effect.Epoch,
			Reason: why,
		})
		a.Reason = auditaction.OrdinalNotRecorded // the response has the same word as the audit log
		a.Detail += "; " + why + ". An older build can still run. To prevent that, run `true` on the scope with that --ordinal"
	}
	return ch, a
}

// describeUnrecordedOrdinal returns "" if the command had no ordinal above the highest one of its scope.
func describeUnrecordedOrdinal(c lease.Case, command effect.Effect, highest uint64) string {
	known := slices.Concat(c.Unsettled, c.Leases)
	at := slices.IndexFunc(known, func(l lease.Lease) bool { return l.ID == command.Lease })
	if at < 0 {
		return fmt.Sprintf("if command %s had an ordinal, it is not recorded, because the database no longer has its lease", command.ID)
	}
	l := known[at]
	if l.Ordinal <= highest {
		return ""
	}
	cause := "its lease has not ended"
	if c.Scope.Lowering.TakesBack(l.Epoch) {
		cause = "an operator has lowered the ordinal since"
	}
	return fmt.Sprintf("ordinal %d of command %s is not recorded, because %s", l.Ordinal, command.ID, cause)
}

package decide

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/waitqueue"
)

// Defect is the reason of a command whose change would have broken an
// invariant. It is a fault of this program, and it alarms.
const Defect lease.Reason = "defect"

// Sealer makes the receipts of grants.
type Sealer struct {
	Authority string
	Key       epoch.ReceiptKey
}

// receipt is the authority's word that it granted l.
func (s Sealer) receipt(l lease.Lease) epoch.Receipt {
	return s.Key.Seal(s.Authority, l.Scope.ID(), l.Epoch, l.Node)
}

// Desk is what decides beside the records of a transaction.
type Desk struct {
	Sealer
	Policies func(scope.Scope) lease.Policy
	Aging    time.Duration // per step of priority; one for all queues
}

// Result is what became of one command.
type Result struct {
	Answer   lease.Answer
	Key      idempotency.Answer // of an action on a key, instead
	Replayed bool               // the answer was stored before, by this or another replica
	Defect   error              // why the change was refused, when Answer.Reason is Defect
}

// Moved names a session whose set was changed by another one. Its sidecar gets a hint.
type Moved struct {
	Session string
	Node    string
	Version lease.SetVersion
	Grants  []lease.Answer // to its requests that have waited
}

// Outcome is what a transaction did, by index into its commands, beside the
// rows that it wrote.
type Outcome struct {
	Results []Result
	Moved   []Moved
	Ended   []lease.Lease        // leases that this transaction ended
	Served  []waitqueue.Waiter   // who waited, and was granted or has left
	Refused []Refused            // requests that ended without a grant
	Passed  []Passed             // requests that were granted before a waiting set
	Lost    []idempotency.Record // executions whose outcome became unknown
	Again   [][]scope.Scope      // queues to be looked at with all of these locked
}

// AheadError says that a verified receipt is ahead of the store: its history
// was cut. Witness is the highest generation seen, Stored the store's.
type AheadError struct {
	Witness epoch.Generation
	Stored  epoch.Generation
	Detail  string
}

// Error implements error.
func (e *AheadError) Error() string { return "fold: a receipt is ahead of the store: " + e.Detail }

// WiderError says that the transaction has to lock these scopes too.
type WiderError struct{ Scopes []scope.Scope }

// Error implements error.
func (e *WiderError) Error() string { return fmt.Sprintf("fold: %v have to be locked too", e.Scopes) }

// Run folds cmds, in order, over what was loaded for Needs(cmds). Its errors are
// *AheadError, *WiderError, and one that a defect of this program has.
func (d Desk) Run(f lease.Facts, cmds []Command, loaded store.Loaded) (store.Changes, Outcome, error) {
	if err := ahead(f, cmds, loaded); err != nil {
		return store.Changes{}, Outcome{}, err
	}
	st := newState(d, loaded)
	out := Outcome{Results: make([]Result, len(cmds))}
	stored := map[int][]byte{}
	index := 0
	for i, c := range cmds {
		if c.ID == "" {
			out.Results[i] = st.run(f, c.Action)
			continue
		}
		if earlier, ok := loaded.Replayed[index]; ok {
			out.Results[i] = replay(c, earlier)
		} else {
			out.Results[i], stored[index] = st.fresh(f, c)
		}
		index++
	}
	if len(st.wider) > 0 {
		return store.Changes{}, Outcome{}, &WiderError{Scopes: st.wider}
	}
	st.serveAll(f)
	if sc, ok := st.unlocked(); ok {
		return store.Changes{}, Outcome{}, fmt.Errorf("fold: %s would change without its lock", sc)
	}
	changes := st.changes()
	changes.Results = stored
	out.Moved, out.Ended = st.movedSessions(loaded.Generation), endedLeases(changes)
	out.Served, out.Refused, out.Again, out.Lost = st.served(), st.refused, st.queues.sets, st.lost
	out.Passed = st.queues.passed
	return changes, out, nil
}

// fresh runs a command and encodes its answer for the store.
func (s *state) fresh(f lease.Facts, c Command) (Result, []byte) {
	r := s.run(f, c.Action)
	text, err := json.Marshal(r.Answer)
	if err != nil { // an Answer holds nothing that JSON cannot say
		r = defect(fmt.Errorf("encode answer: %w", err))
		text, _ = json.Marshal(r.Answer)
	}
	return r, text
}

// run lets an action do what it is for.
func (s *state) run(f lease.Facts, a Action) Result {
	switch {
	case a.keyed != nil:
		return s.ofKey(f, a)
	case a.desk == nil:
		return s.one(f, a)
	}
	r := s.several(f, a)
	s.noteAnswer(f, a.request, r.Answer)
	return r
}

// several runs an action over scopes and their queues.
func (s *state) several(f lease.Facts, a Action) Result {
	for _, sc := range a.scopes() {
		records := lease.Case{Scope: s.record(sc), Leases: s.leasesOf(s.id(sc))}
		if why := records.Contradiction(); why != "" {
			at := Action{Scope: sc}
			return s.quarantine(f, at, s.caseOf(at), why)
		}
	}
	s.defect = nil
	r := Result{Answer: a.desk(s, f)}
	r.Defect = s.defect
	return r
}

// one runs the rule of an action and takes over what it changed.
func (s *state) one(f lease.Facts, a Action) Result {
	c := s.caseOf(a)
	if why := c.Contradiction(); why != "" {
		return s.quarantine(f, a, c, why)
	}
	ch, answer := a.rule(f, s.policy(a.Scope), c)
	after := c
	if !a.Scope.IsZero() {
		var err error
		if after, err = lease.Validate(c, ch); err != nil {
			return defect(err)
		}
	}
	if answer.Code == lease.Acquired && !held(c, *answer.Lease) && s.knows(answer.Lease.ID) {
		return Result{Answer: lease.Answer{
			Code: lease.Rejected, Reason: lease.InvalidRequest,
			Detail: fmt.Sprintf("lease_id %s belongs to another lease; use a new ULID", answer.Lease.ID),
		}}
	}
	s.apply(a, ch, after)
	if err := s.checkWitnesses(f, a.Witnesses); err != nil {
		return defect(err)
	}
	// A waiter learns of its grant by the set of its session, and gets the receipt with the
	// answer to its claim.
	if (answer.Code == lease.Acquired || answer.Code == lease.Claimed) && answer.Lease != nil {
		answer.Receipt = s.desk.receipt(*answer.Lease)
	}
	return Result{Answer: answer}
}

// held reports whether a lease was there before: a claim that is repeated is
// answered with the one that it made.
func held(c lease.Case, l lease.Lease) bool {
	return slices.ContainsFunc(c.Leases, func(before lease.Lease) bool { return before.ID == l.ID && before.Epoch == l.Epoch })
}

func defect(err error) Result {
	return Result{
		Answer: lease.Answer{Code: lease.Rejected, Reason: Defect, Detail: "the authority's consistency check refused this change: " + err.Error()},
		Defect: err,
	}
}

func replay(c Command, earlier store.Stored) Result {
	if earlier.Digest != c.Digest {
		return Result{Answer: lease.Answer{
			Code: lease.Rejected, Reason: lease.KeyConflict,
			Detail: fmt.Sprintf("command_id %s was used for another request", c.ID),
		}}
	}
	var a lease.Answer
	if err := json.Unmarshal(earlier.Result, &a); err != nil {
		return defect(fmt.Errorf("decode stored answer of %s: %w", c.ID, err))
	}
	return Result{Answer: a, Replayed: true}
}

// ahead compares the witnesses with the store. One whose generation lies below
// the present one is no news: every later grant comes out above it. Neither is one in a domain
// that the site does not serve, whose generation rises before it does.
func ahead(f lease.Facts, cmds []Command, loaded store.Loaded) error {
	var found *AheadError
	for _, c := range cmds {
		for _, w := range c.Action.Witnesses {
			has := loaded.Scopes[w.Scope.ID()].Epoch
			g := w.Epoch.Generation()
			if w.Epoch <= has || g < f.GenerationOf(w.Scope) || !f.Serves(w.Scope) || (found != nil && g <= found.Witness) {
				continue
			}
			found = &AheadError{Witness: max(g, loaded.Generation), Stored: loaded.Generation, Detail: fmt.Sprintf("%s has epoch %d, the store %d", w.Scope, w.Epoch, has)}
		}
	}
	if found == nil {
		return nil
	}
	return found
}

func (s *state) movedSessions(g epoch.Generation) []Moved {
	var out []Moved
	grants := s.grantsToWaiters()
	for _, v := range s.sessions.all() {
		if s.moved[v.ID] && v.End == lease.SessionOpen {
			out = append(out, Moved{Session: v.ID, Node: v.Node, Version: v.Version(g), Grants: grants[v.ID]})
		}
	}
	return out
}

// grantsToWaiters returns, by session, the answers that waiting requests would have got at once.
func (s *state) grantsToWaiters() map[string][]lease.Answer {
	out := map[string][]lease.Answer{}
	for _, id := range s.queues.changed.order {
		if w, each := s.queues.changed.rows[id], s.queues.answers[id]; w.State == waitqueue.Granted && len(each) > 0 {
			out[w.Session] = append(out[w.Session], together(each))
		}
	}
	return out
}

// served lists who has left the queues.
func (s *state) served() []waitqueue.Waiter {
	var out []waitqueue.Waiter
	for _, w := range s.queues.changed.all() {
		if w.State != waitqueue.Waiting {
			out = append(out, w)
		}
	}
	return out
}

func endedLeases(c store.Changes) []lease.Lease {
	return slices.DeleteFunc(slices.Clone(c.Leases), func(l lease.Lease) bool { return l.State != lease.Ended })
}

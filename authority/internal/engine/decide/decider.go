package decide

import (
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Defect is the reason of a command whose change would have broken an
// invariant. It is a bug in this program, and raises an alert.
const Defect lease.Reason = "defect"

// Sealer makes the receipts of grants.
type Sealer struct {
	Authority string
	Key       epoch.ReceiptKey
	OtherKeys []epoch.ReceiptKey // earlier keys, and keys that another replica uses already
}

// AllKeys returns the keys that verify, with Key first.
func (s Sealer) AllKeys() []epoch.ReceiptKey {
	return append([]epoch.ReceiptKey{s.Key}, s.OtherKeys...)
}

// sealReceipt returns the authority's proof that it granted l.
func (s Sealer) sealReceipt(l lease.Lease) epoch.Receipt {
	return s.Key.Seal(s.Authority, l.Scope.ID(), l.Epoch, l.Node)
}

// Decider applies a batch of commands to the records that one transaction has locked.
type Decider struct {
	Sealer
	Policies func(scope.Scope) lease.Policy
	Aging    time.Duration // per step of priority; one for all queues
	Devices  Devices

	// readsAllHolders turns the indexes of holders off, so that a test can compare the decisions.
	readsAllHolders bool
}

// Result is what became of one command.
type Result struct {
	Answer   lease.Answer
	Key      idempotency.Answer // replaces Answer for an action on an idempotency key
	Replayed bool               // the response was stored before, by this or another replica
	Defect   error              // why the change was refused, when Answer.Reason is Defect
}

// Moved names a session whose lease set was changed by another session's command. Its sidecar gets
// a hint.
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
	Ended   []lease.Lease           // leases that this transaction ended
	Served  []waitqueue.Waiter      // requests that waited, and were granted or have left
	Refused []Refused               // requests that ended without a grant
	Passed  []Passed                // requests that were granted before a waiting set
	Lost    []idempotency.Record    // executions whose outcome became unknown
	Again   [][]scope.Scope         // sets of scopes whose queues a follow-up transaction must lock and serve together
	Devices []inventory.Observation // of those that were locked

	DeviceLine   *inventory.Line  // of the last queue of devices that was served; nil: none
	EndedAliases []scope.Scope    // see Devices.RecordEndedAliases
	EndedKeys    []idempotency.ID // whose execution is no longer in progress

	wholeQueues []scope.Scope // the set in Again whose queues are loaded as a whole
}

// AheadError says that a verified receipt is ahead of the store: the store has lost data. Witness
// is the highest generation seen, Stored the store's.
type AheadError struct {
	Witness epoch.Generation
	Stored  epoch.Generation
	Detail  string
}

func (e *AheadError) Error() string { return "decide: a receipt is ahead of the store: " + e.Detail }

// MoreLocksError says that the transaction has to lock these scopes too.
type MoreLocksError struct {
	Scopes []scope.Scope
	Whole  []scope.Scope // scopes whose whole queue must be loaded

	demands []inventory.Demand // the last attempt locks every device that could meet these
}

func (e *MoreLocksError) Error() string {
	return fmt.Sprintf("decide: %v have to be locked too", e.Scopes)
}

// Run applies cmds, in order, to what was loaded for Needs(cmds). It fails with *AheadError,
// *MoreLocksError or *SurveyNeededError. Any other error is a defect of this program.
func (d Decider) Run(f lease.Facts, cmds []Command, loaded store.Loaded) (store.Changes, Outcome, error) {
	if err := checkWitnessesNotAhead(f, cmds, loaded); err != nil {
		return store.Changes{}, Outcome{}, err
	}
	st := newState(d, loaded)
	if !mergesOnlyOrdinals(cmds) {
		st.closeUnseenScopes(f)
	}
	out := Outcome{Results: make([]Result, len(cmds))}
	stored := map[int][]byte{}
	index := 0 // into Batch.Commands, which has only the commands with an ID
	for i, c := range cmds {
		if c.ID == "" {
			out.Results[i] = st.runAction(f, c.Action)
			continue
		}
		if earlier, ok := loaded.Replayed[index]; ok {
			out.Results[i] = replayStoredResult(c, earlier)
		} else {
			out.Results[i], stored[index] = st.runAndEncode(f, c)
		}
		index++
	}
	if len(st.missingLocks) > 0 {
		return store.Changes{}, Outcome{}, &MoreLocksError{Scopes: st.missingLocks, Whole: st.missingQueues, demands: st.devices.listPossibleDemands()}
	}
	st.serveAllQueues(f)
	if st.devices.surveyNeeded != nil {
		return store.Changes{}, Outcome{}, st.devices.surveyNeeded
	}
	out.wholeQueues = st.requestWholeQueues()
	st.finishAllIndexes()
	if st.indexErr != nil {
		return store.Changes{}, Outcome{}, fmt.Errorf("decide: %w", st.indexErr)
	}
	if sc, ok := st.findUnlockedChange(); ok {
		return store.Changes{}, Outcome{}, fmt.Errorf("decide: %s would change without its lock", sc)
	}
	changes := st.collectChanges()
	changes.Results = stored
	out.Moved = st.listChangedSessions(loaded.Generation)
	out.Ended = endedLeases(changes)
	out.Served = st.dequeuedWaiters()
	out.Refused = st.refused
	out.Again = st.queues.followUps
	out.Lost = st.lostKeys
	out.EndedKeys = st.endedKeys
	out.Passed = st.queues.passed
	out.Devices = st.devices.observeDevices(f)
	out.DeviceLine = st.devices.lastLine
	out.EndedAliases = st.devices.listEndedAliases()
	return changes, out, nil
}

// runAndEncode runs a new command and encodes its response for the store.
func (s *txState) runAndEncode(f lease.Facts, c Command) (Result, []byte) {
	r := s.runAction(f, c.Action)
	text, err := json.Marshal(storedResponse{Answer: r.Answer, SessionlessDigest: c.SessionlessDigest})
	if err != nil { // cannot happen: every field of an Answer can be encoded
		r = defectResult(fmt.Errorf("encode response: %w", err))
		text, _ = json.Marshal(r.Answer)
	}
	return r, text
}

func (s *txState) runAction(f lease.Facts, a Action) Result {
	switch {
	case a.keyRule != nil:
		return s.runKeyRule(f, a)
	case a.queueRule == nil:
		return s.runScopeRule(f, a)
	}
	r := s.runQueueRule(f, a)
	s.recordImmediateRefusal(f, a.request, r.Answer)
	return r
}

// runQueueRule runs an action over scopes and their queues.
func (s *txState) runQueueRule(f lease.Facts, a Action) Result {
	for _, sc := range a.scopes() {
		if s.indexes[sc] != nil { // it began without a contradiction
			continue
		}
		records := lease.Case{Scope: s.scopeRecord(sc), Leases: s.leasesOf(s.scopeID(sc))}
		if why := records.Contradiction(); why != "" {
			at := Action{Scope: sc}
			return s.quarantineScope(f, at, s.buildCase(at), why)
		}
	}
	s.defect = nil
	r := Result{Answer: a.queueRule(s, f)}
	r.Defect = s.defect
	return r
}

// runNestedRule is runScopeRule within a rule over queues.
func (s *txState) runNestedRule(f lease.Facts, a Action) lease.Answer {
	r := s.runScopeRule(f, a)
	s.defect = r.Defect
	return r.Answer
}

// runScopeRule runs the rule of an action, and validates and applies its change.
func (s *txState) runScopeRule(f lease.Facts, a Action) Result {
	c := s.buildCaseForRule(f, a)
	if why := c.Contradiction(); why != "" {
		return s.quarantineScope(f, a, c, why)
	}
	ch, answer := a.rule(f, s.policyOf(a.Scope), c)
	after := c
	if !a.Scope.IsZero() {
		var err error
		after, err = lease.Validate(c, ch)
		if err != nil {
			return defectResult(err)
		}
	}
	claimMakesLease := a.Verb == VerbConvert || a.Verb == VerbReclaim
	makesLease := answer.Code == lease.Acquired || (claimMakesLease && answer.Code == lease.Claimed)
	if makesLease && !containsLease(c, *answer.Lease) && s.isLeaseIDTaken(answer.Lease.ID) {
		return Result{Answer: lease.Answer{
			Code:   lease.Rejected,
			Reason: lease.InvalidRequest,
			Detail: fmt.Sprintf("lease_id %s belongs to another lease; use a new ULID", answer.Lease.ID),
		}}
	}
	s.applyChange(a, ch, after)
	s.requireResetAfterTouch(f, a, ch, &answer)
	if err := s.applyWitnesses(f, a.Witnesses); err != nil {
		return defectResult(err)
	}
	// A waiter learns of its grant by the set of its session, and gets the receipt with the
	// response to its claim.
	if (answer.Code == lease.Acquired || answer.Code == lease.Claimed) && answer.Lease != nil {
		answer.Receipt = s.decider.sealReceipt(*answer.Lease)
	}
	return Result{Answer: answer}
}

// containsLease reports whether l existed before the command: a retried claim gets the lease that
// it made.
func containsLease(c lease.Case, l lease.Lease) bool {
	return slices.ContainsFunc(c.Leases, func(before lease.Lease) bool { return before.ID == l.ID && before.Epoch == l.Epoch })
}

func defectResult(err error) Result {
	return Result{
		Answer: lease.Answer{
			Code:   lease.Rejected,
			Reason: Defect,
			Detail: "the authority's consistency check refused this change: " + err.Error(),
		},
		Defect: err,
	}
}

func replayStoredResult(c Command, earlier store.Stored) Result {
	var response storedResponse
	err := json.Unmarshal(earlier.Result, &response)
	if !c.isRetryOf(earlier.Digest, response) {
		return Result{Answer: lease.Answer{
			Code:   lease.Rejected,
			Reason: lease.KeyConflict,
			Detail: fmt.Sprintf("command_id %s was used for another request", c.ID),
		}}
	}
	if err != nil {
		return defectResult(fmt.Errorf("decode stored response of %s: %w", c.ID, err))
	}
	return Result{Answer: response.Answer, Replayed: true}
}

// checkWitnessesNotAhead fails with *AheadError if a witness is ahead of the store. A witness of an
// older generation does not count, because its data loss has been handled. The generation of its domain
// alone does not show that: it also rises when a site starts from a snapshot that nobody has noticed.
// Neither does a witness count in a domain that the site does not serve, whose generation is raised
// before the site serves it.
func checkWitnessesNotAhead(f lease.Facts, cmds []Command, loaded store.Loaded) error {
	var found *AheadError
	for _, c := range cmds {
		for _, w := range c.Action.Witnesses {
			stored := loaded.Scopes[w.Scope.ID()].Epoch
			if w.Epoch <= stored {
				continue
			}
			g := w.Epoch.Generation()
			isHandled := g < f.GenerationOf(w.Scope) && g < loaded.Generation
			if isHandled || !f.Serves(w.Scope) {
				continue
			}
			if found != nil && g <= found.Witness { // report the highest generation
				continue
			}
			found = &AheadError{
				Witness: max(g, loaded.Generation),
				Stored:  loaded.Generation,
				Detail:  fmt.Sprintf("%s has epoch %d, and the store has epoch %d", w.Scope, w.Epoch, stored),
			}
		}
	}
	if found == nil {
		return nil
	}
	return found
}

func (s *txState) listChangedSessions(g epoch.Generation) []Moved {
	var out []Moved
	grants := s.grantsToWaiters()
	for _, v := range s.sessions.all() {
		if s.changedSessions[v.ID] && v.End == lease.SessionOpen {
			out = append(out, Moved{Session: v.ID, Node: v.Node, Version: v.Version(g), Grants: grants[v.ID]})
		}
	}
	return out
}

// grantsToWaiters returns, by session, the responses that waiting requests would have got at once.
func (s *txState) grantsToWaiters() map[string][]lease.Answer {
	out := map[string][]lease.Answer{}
	for _, id := range s.queues.changed.order {
		w := s.queues.changed.rows[id]
		grants := s.queues.answers[id]
		if w.State == waitqueue.Granted && len(grants) > 0 {
			out[w.Session] = append(out[w.Session], mergeGrants(grants))
		}
	}
	return out
}

func (s *txState) dequeuedWaiters() []waitqueue.Waiter {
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

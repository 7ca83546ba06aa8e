package node

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// request is a Request with its holds. They are granted together or not at all.
type request struct {
	Request
	holds     []*hold
	startedAt boottime.Instant
	// storedDigest stands for what the request asks for. It is empty without a command id. Data 0.1: it stores none.
	storedDigest string
	// enclosing has the holds in which the request is known to be nested.
	enclosing []ownership.Key
	// jobDevices has one hold for each device of its job that it wants. It is empty without ShareDevices.
	jobDevices []*hold
	// workers are the processes that the caller had started before a restart, until all of them have exited.
	workers []Process
	// wasSent is true once an attempt has begun.
	wasSent bool
	// missedTurn is true if the caller has left a grant unclaimed (FC-15).
	missedTurn bool
	// hasRecalled is true if the request has waited for a delegation to go back.
	hasRecalled bool
	// pausedFor is the period of uncertainty for which the caller has paused its work.
	pausedFor boottime.Instant
	// waitCause is the last reason that the authority gave for not granting the request.
	waitCause lease.Reason
	// limitDetail is the first text of the quota or rate that delays the request. Later ones differ in their counts.
	limitDetail string
	// client is the entry of clients that lists the request. It is nil if the caller sends no keep-alives.
	client *client

	// isCallerAlive is true if the caller's process was found after a restart, and no probe has missed it since.
	isCallerAlive bool

	tieState
	jobState
	attempt
}

// attempt is one time that a request is sent.
type attempt struct {
	id            string  // its name at the authority
	sent          []*hold // those that share no lease
	covers        coverState
	queueState    queueState
	pollInterval  time.Duration
	callerClaimed bool        // the caller has claimed the grant
	asHeir        bool        // it is sent as an heir, because another job of its lineage has the scope
	isResumed     bool        // the previous process has sent it, and this one has offered no grant yet
	hadLeftovers  bool        // see mayHaveLeftovers, at the time when it was sent
	behindQueued  bool        // it waits on this node for a request that the authority has queued
	occupant      *hold       // the hold that it waits for on this node, instead of being sent
	delegation    *delegation // the delegation that it waits for, instead of being sent
}

// queueState says whether the authority has a request in its queues.
type queueState uint8

const (
	unqueued queueState = iota
	queued
	served // a set showed that it was granted, and lacked some of its leases
)

func (r *request) isWaiting() bool { return r.holds[0].stage.isUnopened() }

func (r *request) isDetached() bool { return r.Binding.Detach > 0 }

// hasAnyGrant reports whether any of what was sent has a lease.
func (r *request) hasAnyGrant() bool { return slices.ContainsFunc(r.sent, (*hold).isGranted) }

// hasUngrantedHold reports whether any of what was sent still has no lease.
func (r *request) hasUngrantedHold() bool {
	return slices.ContainsFunc(r.sent, func(h *hold) bool { return h.stage == asked })
}

func (r *request) sentScopes() []scope.Scope {
	out := make([]scope.Scope, len(r.sent))
	for i, h := range r.sent {
		out[i] = h.wanted.Scope
	}
	return out
}

func (r *Request) scopeRequests() []ScopeRequest {
	return append([]ScopeRequest{r.ScopeRequest}, r.More...)
}

// digest hashes everything that a request asks for, also after a restart. The holder does not
// count, because its default names the calling process, nor does the wait. The lineage is compared
// by itself.
func (r *Request) digest() string {
	h := sha256.New()
	fmt.Fprintf(h, "%q %q %q %q %d %t", cmp.Or(r.Purpose, lease.Work), r.Mode, r.Operation, r.Override, r.Ordinal, r.Heir)
	if r.usesKeep() { // Data 0.5: any other request must keep its stored digest
		fmt.Fprintf(h, " keep %d %t", r.KeepFor, r.IfKept)
	}
	if r.KeepsDespiteFailure {
		fmt.Fprint(h, " despite failure")
	}
	if r.ShareDevices {
		fmt.Fprint(h, " share devices")
	}
	if options := r.Options.Decisive(); options != (lease.RequestOptions{}) {
		fmt.Fprintf(h, " options %s", formatOptions(options))
	}
	for _, a := range r.scopeRequests() {
		fmt.Fprintf(h, " %q %d %q", a.Scope.String(), max(a.Units, 1), a.Reservation)
		if a.Expected != nil {
			fmt.Fprintf(h, " if %d", *a.Expected)
		}
		if a.Labels != "" {
			fmt.Fprintf(h, " any %q", a.Labels)
		}
	}
	return hex.EncodeToString(h.Sum(nil))
}

// formatOptions names only the options that are set, so its result stays the same when a release adds one.
func formatOptions(o lease.RequestOptions) string {
	text, _ := json.Marshal(o) // plain values always encode
	return string(text)
}

// hasLineage reports whether r may belong to a lineage. One that is not named is the parent's.
func (r *Request) hasLineage(lineage string) bool {
	inheritsLineage := r.Lineage == "" && r.Parent != (ownership.Key{})
	return r.Lineage == lineage || inheritsLineage
}

// matchesRetry reports whether again asks for the same.
func (r *request) matchesRetry(again Request) bool {
	if !again.hasLineage(r.Lineage) {
		return false
	}
	if r.storedDigest != "" {
		return r.storedDigest == again.digest() && len(r.holds) == len(again.scopeRequests()) // a restart drops holds that have ended
	}
	if cmp.Or(r.Purpose, lease.Work) != cmp.Or(again.Purpose, lease.Work) {
		return false
	}
	hasSameScope := func(h *hold, a ScopeRequest) bool { return h.wanted.Scope == a.Scope }
	return slices.EqualFunc(r.holds, again.scopeRequests(), hasSameScope)
}

// Delays and timeouts of acquire attempts.
const (
	minRetryDelay   = 100 * time.Millisecond
	maxRetryDelay   = 500 * time.Millisecond // whatever the authority suggests: a holder may release early
	autoClaimWindow = time.Second            // a caller need not claim what is granted at once, within this time
	responseTimeout = 5 * time.Second        // for any response of the authority
)

const nodeIsFull = "this node has as many leases and waiting requests as one sidecar can have. " +
	"Try again later, or spread the jobs over more nodes"

// requests asks the authority for scopes until they are granted, refused or given up.
type requests struct {
	*Node
	byKey     map[ownership.Key]*request // of the first hold, until all holds are gone
	byID      map[string]*request        // of the present attempt
	byCommand map[CommandKey]*request
}

func (n *requests) handleStart(e Start) {
	known := n.byCommand[CommandKey{UID: e.Request.UID, ID: e.Request.CommandID}]
	if known != nil {
		n.work.Answer = Answer{Hold: known.holds[0].term.Key}
		if !known.matchesRetry(e.Request) {
			n.work.Answer = Answer{Err: &CommandIDError{CommandID: known.CommandID, Scope: known.holds[0].wanted.Scope.String()}}
		} else if known.Binding.Stream && e.Request.Binding.Stream { // after a restart, its caller is back
			n.timers.cancel(known.holds[0], callerTimeout, callerRecheck)
			known.Binding.Client = e.Request.Binding.Client
			known.Binding.SilenceNeedsFree = e.Request.Binding.SilenceNeedsFree
			n.clients.trackRequest(known)
			n.tickets.dropIfReplaced(known, e.Request)
		}
		return
	}
	r := &request{Request: e.Request, startedAt: n.now.Boot}
	if r.CommandID != "" {
		r.storedDigest = r.digest()
	}
	n.former.restoreDefaults(r)
	n.sharing.joinParent(r, n.newID())
	n.ties.noteCallers(r)
	for i, a := range r.scopeRequests() {
		n.holds.addHold(r, a, ownership.Term{
			Key:     e.Keys[i],
			Scope:   a.Scope,
			Holder:  r.Holder,
			UID:     r.UID,
			Purpose: r.Purpose,
			Trace:   r.Trace,
			State:   ownership.Acquiring,
		})
	}
	n.indexRequest(r)
	n.jobs.addRequest(r)
	n.sharing.enterJobDevices(r)
	n.turns.onRequestStarted(r)
	n.work.Answer.Hold = e.Keys[0]
	n.timers.set(r.holds[0], waitTimeout, n.fromNow(max(r.Wait, responseTimeout)))
	n.sendAcquire(r)
}

func (n *requests) indexRequest(r *request) {
	n.clients.trackRequest(r)
	n.tickets.trackRequest(r)
	n.byKey[r.holds[0].term.Key] = r
	if r.CommandID != "" {
		n.byCommand[CommandKey{UID: r.UID, ID: r.CommandID}] = r
	}
}

// onHoldRemoved forgets a request with the last of its holds.
func (n *requests) onHoldRemoved(h *hold) {
	r := h.request
	if h == r.holds[0] {
		delete(n.byCommand, CommandKey{UID: r.UID, ID: r.CommandID})
	}
	remains := func(h *hold) bool { return h.stage != gone }
	if !slices.ContainsFunc(r.holds, remains) {
		delete(n.byKey, r.holds[0].term.Key)
		n.ties.forgetRequest(r)
		n.clients.untrackRequest(r)
		n.tickets.untrackRequest(r)
		n.jobs.removeRequest(r)
		n.timers.cancel(r.holds[0], callerTimeout, callerRecheck)
	}
}

// listWaiting lists the requests that are still to be granted, the oldest first.
func (n *requests) listWaiting() []*request {
	var out []*request
	for _, h := range n.holds.oldestFirst() {
		if h == h.request.holds[0] && h.request.isWaiting() {
			out = append(out, h.request)
		}
	}
	return out
}

// sendAcquire asks once for the scopes that the request cannot share. The node chooses the ids of the
// leases, so that it recognises a grant in any set.
func (n *requests) sendAcquire(r *request) {
	n.turns.stopWaitingForHold(r)
	if !n.sharing.bindJobDevices(r) {
		return
	}
	sharesLease := func(h *hold) bool { return n.sharing.findEnclosingHold(h) != nil }
	r.sent = slices.DeleteFunc(slices.Clone(r.holds), sharesLease)
	if n.handleLocally(r) || n.former.tryResume(r) {
		return
	}
	r.id = n.newID()
	n.byID[r.id] = r
	for _, h := range r.sent {
		n.holds.assignLease(h, grant{lease: n.newID(), options: h.requestedOptions()})
	}
	for _, h := range r.holds {
		n.holds.setState(h, ownership.Acquiring, ownership.NoReason, h.term.Detail)
	}
	isFirstAttempt := !r.wasSent
	r.wasSent = true
	if isFirstAttempt && n.mayBeGrantedLive(r) {
		n.storeCovers(r)
		return
	}
	n.sendAttempt(r)
}

func (n *requests) sendAttempt(r *request) {
	c := &AcquireCommand{
		Request:      r.id,
		Holder:       r.Holder,
		Purpose:      r.Purpose,
		BasicOptions: r.BasicOptions,
		OneJob:       n.cfg.OneJob,
		Live:         true,
		Covered:      r.covers == coversStored,
		Wait:         max(r.startedAt.Add(r.Wait).Sub(n.now.Boot), 0),
	}
	c.Waited += n.now.Boot.Sub(r.startedAt)
	c.Heir = r.Heir || r.asHeir
	c.MissedTurn = r.missedTurn
	c.Options.Leader = r.IsController
	if r.Labels != "" {
		c.Enclosed = n.sharing.isInsideDeviceHold(r)
		c.HeldDevices = n.sharing.listHeldDevices(r)
	}
	c.CheckFor = n.describeCheckedJob(r)
	for _, h := range r.sent {
		c.LeaseRequests = append(c.LeaseRequests, LeaseRequest{ScopeRequest: h.wanted, Lease: h.lease})
	}
	r.hadLeftovers = n.former.mayHaveLeftovers(r)
	n.session.sendCommand(Command{Acquire: c})
}

// handleLocally grants or rejects r on this node, or makes it wait here. It reports false if r has to be sent
// to the authority now.
func (n *requests) handleLocally(r *request) bool {
	sharesSomeLease := len(r.sent) < len(r.holds)
	if sharesSomeLease {
		if n.sharing.rejectOrWaitForTurn(r) {
			return true
		}
	}
	if len(r.sent) == 0 {
		n.claims.openGates(r)
		return true
	}
	if n.session.id == "" { // resendWaiting sends it when there is a session
		n.abortAttempt(r)
		return true
	}
	if n.former.waitForFormerPeer(r) || n.sharing.waitForOwnLineage(r) {
		return true
	}
	if !n.sets.hasRoomFor(r) {
		n.failWithCause(r, lease.QuotaExceeded, ownership.Refused, nodeIsFull, nil)
		return true
	}
	return n.uses.tryGrant(r)
}

// resendWaiting sends the requests that have waited for a session. One without a wait gets the whole time for a
// response, because it may have come to a process that was just starting.
func (n *requests) resendWaiting() {
	for _, r := range n.listWaiting() {
		if r.Wait <= 0 && !r.wasSent {
			n.timers.set(r.holds[0], waitTimeout, n.fromNow(responseTimeout))
		}
		n.timers.set(r.holds[0], retryAcquire, n.now.Boot)
	}
}

func (n *requests) onSessionEnded() {
	for _, r := range n.listWaiting() {
		n.abortAttempt(r)
	}
}

// retryAfter aborts the current attempt, and sends the request again after a pause.
func (n *requests) retryAfter(r *request, pause time.Duration) {
	n.abortAttempt(r)
	n.timers.set(r.holds[0], retryAcquire, n.fromNow(pause))
}

// abortAttempt ends an attempt and releases what it was granted. A request that holds some scopes while it
// waits for others could deadlock (I8).
func (n *requests) abortAttempt(r *request) {
	n.queue.markDequeued(r)
	n.clearAttempt(r)
	for _, h := range r.holds {
		n.claims.releaseUnusedGrant(h, lease.CallerGone)
		h.term.Place = nil
		n.holds.setState(h, ownership.Waiting, ownership.NoReason, h.term.Detail)
	}
}

func (n *requests) clearAttempt(r *request) {
	delete(n.byID, r.id)
	n.turns.stopWaitingForHold(r)
	r.attempt = attempt{}
}

// stopWaiting ends the waiting of a request, in the authority's queues too.
func (n *requests) stopWaiting(r *request) {
	n.queue.withdrawRequest(r)
	n.clearAttempt(r)
	n.turns.onWaitEnded(r)
	n.timers.cancel(r.holds[0], waitTimeout, retryAcquire)
}

// markBusy tells the caller what it waits for. From now on only the caller's own wait limits the
// request.
func (n *requests) markBusy(r *request, holder *lease.Summary, detail string, p *ownership.Place) {
	n.notifyWaiting(r, holder, detail, p)
	n.timers.set(r.holds[0], waitTimeout, r.startedAt.Add(r.Wait))
}

func (n *requests) notifyWaiting(r *request, holder *lease.Summary, detail string, p *ownership.Place) {
	for _, h := range r.holds {
		if h.stage == asked {
			h.term.Successor = n.resetHooks.describeHolder(holder)
			h.term.Place = p
			n.holds.setState(h, ownership.Waiting, ownership.NoReason, detail)
		}
	}
}

// notifyUnanswered gives the reason to the callers whose requests have had no response from the
// authority yet.
func (n *requests) notifyUnanswered(why string) {
	for _, r := range n.listWaiting() {
		t := &r.holds[0].term
		isUnanswered := r.queueState == unqueued && !r.hasAnyGrant() && t.Successor == nil
		if isUnanswered && t.Detail != why {
			n.notifyWaiting(r, nil, why, nil)
		}
	}
}

// notifyStoreFailure tells each waiting caller that does not know it yet.
func (n *requests) notifyStoreFailure(why string) {
	for _, r := range n.listWaiting() {
		if h := r.holds[0]; h.term.StoreFailure != why {
			h.term.StoreFailure = why
			n.holds.markChanged(h)
		}
	}
}

func (n *requests) handleAcquireReply(reply *Reply) {
	a := &reply.Answer
	c := reply.To.Command.Acquire
	r := n.byID[c.Request]
	isAnsweredWithoutGrant := reply.Err == nil && a.Code != lease.Acquired
	isNotGranted := reply.isMalformed() || isAnsweredWithoutGrant
	if c.Covered && isNotGranted {
		n.forgetCovers(r, c)
	}
	switch {
	case reply.Err == nil && a.Code == lease.Acquired && a.Lease != nil:
		if r != nil && !n.hasPassed(r.startedAt.Add(autoClaimWindow)) {
			r.callerClaimed = true
		}
		n.claims.handleAcquired(a)
	case reply.Err == nil && a.Code == lease.Queued:
		n.queue.handleQueued(r, c, a)
	case r != nil:
		n.handleDeclined(r, a, reply.Err)
	}
}

// maxCheckRetryDelay is the longest time between two attempts of a request with CheckFor.
const maxCheckRetryDelay = 5 * time.Second

// waitsToCheck reports whether r is for a check, and its job would wait for the obstacle that a names. The
// authority queues no such request, so the node retries it (DESIGN 5.9).
func (r *request) waitsToCheck(a *lease.Answer) bool {
	if r.CheckFor == nil || r.Wait <= 0 {
		return false
	}
	if a.Code == lease.Busy || waitqueue.ReopensAutomatically(a.Reason) {
		return true
	}
	return r.CheckFor.Patient && a.Closed()
}

// retryCheck sends r again after a delay that grows with the time that it has waited.
func (n *requests) retryCheck(r *request, a *lease.Answer) {
	waited := n.now.Boot.Sub(r.startedAt)
	longest := min(max(waited/2, maxRetryDelay), maxCheckRetryDelay)
	delay := longest/2 + n.randomJitter(longest/2)
	r.holds[0].term.RetryAt = n.fromNow(delay)
	r.waitCause = a.Reason
	detail := a.Detail
	if a.Reason != lease.NoReason {
		detail = a.ReasonAndDetail()
	}
	n.retryAfter(r, delay)
	n.markBusy(r, a.Holder, detail, nil)
}

// describeCheckedJob returns the job of a check without the scopes whose leases it would share, or nil if r
// is no check. Those are no obstacle, and the authority cannot tell which requests are nested.
func (n *requests) describeCheckedJob(r *request) *Request {
	if r.CheckFor == nil {
		return nil
	}
	job := &request{Request: *r.CheckFor}
	job.UID, job.Callers = r.UID, r.Callers
	n.sharing.enterParent(job)
	asks := slices.DeleteFunc(job.scopeRequests(), func(a ScopeRequest) bool {
		wanted := &hold{request: job, wanted: a, term: ownership.Term{Purpose: lease.Work}}
		return a.Scope != r.Scope && n.sharing.findEnclosingHold(wanted) != nil
	})
	if len(asks) == 0 { // it does not name the scope of its check, which the authority rejects
		return r.CheckFor
	}
	described := *r.CheckFor
	described.ScopeRequest, described.More = asks[0], asks[1:]
	return &described
}

package node

import (
	"slices"
	"strings"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// JobLeases are the leases that a call of one hold belongs to, if they may use its provider (DESIGN 4.10). They
// are immutable.
type JobLeases struct {
	Held []ownership.Key  // the holds of its own request first, then the others by age
	Lost []ownership.Term // have ended, and a part of the job may not know that
}

// StoredJob is what a request knows of its job, as it survives a restart.
type StoredJob struct {
	Members string      `json:"members,omitempty"` // secret: the keys of their holds, between spaces
	Lost    []LostLease `json:"lost,omitempty"`
	HasLeft bool        `json:"has_left,omitempty"`
	// Killed has the leases of killed steps, as in AttemptLeases. Data 0.8: it is always empty.
	Killed []string `json:"killed,omitempty"`
	// LossEndedAt is that of an Entry. Data 0.9: it is always zero.
	LossEndedAt boottime.Instant `json:"loss_ended_at,omitempty"`
}

// LostLease is a lease that a part of a job may still count on.
type LostLease struct {
	EndedTerm
	// DetachedBy is empty if the hold was not detached.
	DetachedBy ownership.Job `json:"detached_by,omitempty"`
	// Encloses is true if the lease was that of the request which remembers it, or of one in which a key has
	// nested that request. Data 0.6: it is always false.
	Encloses bool `json:"encloses,omitempty"`
}

// jobs knows which requests fence each other's calls: one that lies inside another, and a detached one with
// all others of its job. Requests that only run side by side do not.
//
// This needs more proof than a tie for the grace, because a wrong member would cut calls and block scopes.
type jobs struct {
	*Node
	// These have first holds.
	runs     map[Process]holdSet // of supervised commands, by the process that supervises
	all      map[jobKey]holdSet
	detached map[jobKey]holdSet
}

// jobKey is the outermost job of a request.
type jobKey struct {
	uid  uint32
	root ownership.Job
}

// jobState is what jobs knows of one request.
type jobState struct {
	members     holdSet     // the first holds of the other requests
	lostLeases  []LostLease // of itself and of those
	jobLeases   *JobLeases  // as the gate has them; nil: it has only one
	runsAs      Process     // its key in jobs.runs
	wasRun      bool        // it has supervised a command
	hasTimedOut bool        // its caller has not come back after a restart
	hasLeftJob  bool        // its command has ended, and it stays held only for debugging
	isCancelled bool        // its caller has reported a cancel before its release
	// lossEndedAt is when a lease has last left lostLeases.
	lossEndedAt boottime.Instant
	// steps is the result of listRunningSteps, as the gate has it.
	steps effect.Steps
	// killedLeases are the own leases of killed steps of its job, if their end blocks no scope.
	killedLeases []string
	// omitsUnfenced says that its holds do not report a missing fence: it shares a lease, or a member has chosen its
	// fence, had a request fenced, or has made that report. It is not stored, because a restored hold reports nothing.
	omitsUnfenced bool
}

func (r *request) jobKey() jobKey { return jobKey{r.UID, r.Job.Root()} }

// listJob returns r and the other members of its job, the oldest first.
func (r *request) listJob() []*request {
	all := []*request{r}
	for _, first := range r.members.oldestFirst() {
		all = append(all, first.request)
	}
	return all
}

// needsRenewals reports whether r ends when its job shows no sign of life (DESIGN 4.12).
func (r *request) needsRenewals() bool {
	return r.endsWithJob() && r.isDetached() && r.Binding.WatchedPID == 0
}

func (r *request) endsWithJob() bool { return r.Options.EndsWithJob || r.Binding.Steps.IsDeclared }

func (r *request) hasRunningStep() bool {
	isRunning := func(member *request) bool { return !member.isDetached() && member.holds[0].stage.isHeld() }
	return slices.ContainsFunc(r.listJob(), isRunning)
}

// addRequest makes a new request a member of the job in which its caller works.
func (n *jobs) addRequest(r *request) {
	n.joinHolds(r, r.enclosing)
	if run := n.holds.byKey[r.ConfinedBy]; run != nil {
		n.joinRequest(r, run.request)
		n.joinHolds(r, run.request.enclosing)
	}
	for i := 1; i < len(r.Callers); i++ {
		for run := range n.runs[r.Callers[i]] {
			if !run.request.Binding.Spares(r.Callers[i-1].ProcessID()) {
				n.joinRequest(r, run.request)
			}
		}
	}
	n.inheritParentLosses(r)
	r.inheritRunLosses() // so far, all its members are around it
	n.joinByJobID(r)
	r.inheritDetachedLosses()
}

// A new request inherits only losses that it would have if it had started before them. It could not learn of the
// end of any other loss.

// inheritParentLosses gives r the losses of the request whose key it presents, and of those around that one.
func (n *jobs) inheritParentLosses(r *request) {
	parent := n.holds.byKey[r.Parent]
	if parent == nil || !r.members[parent.request.holds[0]] {
		return
	}
	for _, lost := range parent.request.lostLeases {
		if lost.Encloses {
			r.lostLeases = append(r.lostLeases, lost)
		}
	}
}

// inheritRunLosses gives r the losses of the own holds of each member that supervises a command.
func (r *request) inheritRunLosses() {
	for _, first := range r.members.oldestFirst() {
		run := first.request
		for _, lost := range run.lostLeases {
			if run.Binding.Supervised && run.hasHeld(lost) {
				r.inheritLoss(lost)
			}
		}
	}
}

// hasHeld reports whether lost is the term of a hold of r.
func (r *request) hasHeld(lost LostLease) bool {
	return slices.ContainsFunc(r.holds, func(h *hold) bool { return h.hasEndedAs(lost) })
}

// inheritDetachedLosses gives a request the losses of detached holds, of which it would have been a member.
func (r *request) inheritDetachedLosses() {
	for _, first := range r.members.oldestFirst() {
		for _, lost := range first.request.lostLeases {
			if r.UID == first.request.UID && areOneJob(r.Job, lost.DetachedBy) {
				r.inheritLoss(lost)
			}
		}
	}
}

// inheritLoss adds a loss to which no key leads from r, so r does not pass it on as a parent.
func (r *request) inheritLoss(lost LostLease) {
	lost.Encloses = false
	isKnown := slices.ContainsFunc(r.lostLeases, func(own LostLease) bool { return own.Key == lost.Key })
	if !isKnown {
		r.lostLeases = append(r.lostLeases, lost)
	}
}

// areOneJob is false if a job is unknown.
func areOneJob(a, b ownership.Job) bool { return a.Includes(b) || b.Includes(a) }

// onBindingChanged follows a request that has begun to supervise a command, or that was detached.
func (n *jobs) onBindingChanged(r *request) {
	if r.wasRun && r.isDetached() {
		n.removeRequest(r)
		r.hasLeftJob = true
		n.publishLeases(r)
		return
	}
	membersBefore := len(r.members)
	n.joinByJobID(r)
	if len(r.members) > membersBefore {
		r.inheritDetachedLosses()
	}
	n.onHoldsOpened(r)
}

func (n *jobs) indexRequest(r *request) {
	r.wasRun = r.wasRun || r.Binding.Supervised
	if r.Binding.Supervised && r.Binding.PID != 0 {
		removeFromSet(n.runs, r.runsAs, r.holds[0])
		r.runsAs = r.process()
		addToSet(n.runs, r.runsAs, r.holds[0])
	}
	if r.Job == "" || r.hasLeftJob {
		return
	}
	addToSet(n.all, r.jobKey(), r.holds[0])
	if r.isDetached() {
		addToSet(n.detached, r.jobKey(), r.holds[0])
	}
}

// joinByJobID joins the detached holds of a job to its other requests. They have no process, and a step
// presents the key of only one of them.
func (n *jobs) joinByJobID(r *request) {
	n.indexRequest(r)
	if r.hasLeftJob {
		return
	}
	candidates := n.detached[r.jobKey()]
	if r.isDetached() {
		candidates = n.all[r.jobKey()]
	}
	for _, first := range candidates.oldestFirst() {
		if !r.isOfAnotherJob(first.request) {
			n.joinRequest(r, first.request)
		}
	}
}

func (n *jobs) joinHolds(r *request, keys []ownership.Key) {
	for _, key := range keys {
		if h := n.holds.byKey[key]; h != nil {
			n.joinRequest(r, h.request)
		}
	}
}

func (n *jobs) joinRequest(r, other *request) {
	if r == other || r.hasLeftJob || other.hasLeftJob {
		return
	}
	r.addMember(other)
	other.addMember(r)
}

func (r *request) addMember(other *request) {
	if r.members == nil {
		r.members = holdSet{}
	}
	r.members[other.holds[0]] = true
	r.omitsUnfenced = r.omitsUnfenced || other.hasChosenFence()
}

// hasChosenFence reports whether the caller has a fence, or has declined one. It then needs no advice to get one.
func (r *request) hasChosenFence() bool {
	return r.Confined || r.Options.Fenced || r.LockOnly
}

// noteFence decides at the release of a lease whether h reports a missing fence, and silences the other members
// after a report or a fenced request. isUnfenced is h.unfenced, but false unless a command or steps had the lease.
func (n *jobs) noteFence(h *hold, isUnfenced bool) {
	r := h.request
	if isUnfenced && !r.hasChosenFence() && !r.omitsUnfenced {
		h.term.Unfenced = true
	}
	// The steps of a job release all its leases in one command, which makes one report of them.
	hasReported := !r.isDetached() && h.term.Unfenced && h.term.ExpectsFence()
	if hasReported || !h.unfenced {
		for first := range r.members {
			first.request.omitsUnfenced = true
		}
	}
}

// removeRequest leaves the lost leases of r with the other members.
func (n *jobs) removeRequest(r *request) {
	removeFromSet(n.runs, r.runsAs, r.holds[0])
	removeFromSet(n.all, r.jobKey(), r.holds[0])
	removeFromSet(n.detached, r.jobKey(), r.holds[0])
	for _, first := range r.members.oldestFirst() {
		delete(first.request.members, r.holds[0])
		n.publishLeases(first.request)
	}
	r.members = nil
}

// onHoldsOpened adds the holds of r to the calls of its job.
func (n *jobs) onHoldsOpened(r *request) {
	for _, member := range r.listJob() {
		n.publishLeases(member)
	}
}

// onHoldEnding follows each step of the end of a hold. A request without members remembers its loss too, because
// another one can still start inside it.
func (n *jobs) onHoldEnding(h *hold) {
	if !h.wasOwned() {
		return
	}
	for _, member := range h.request.listJob() {
		if h.mayStillBeUsed() {
			n.addLostLease(member, h)
		} else {
			n.removeLostLeases(member, h.hasEndedAs)
		}
		n.publishLeases(member)
	}
}

// hasEndedAs reports whether lost is the term of h.
func (h *hold) hasEndedAs(lost LostLease) bool { return lost.Key == h.term.Key.Secret() }

// mayStillBeUsed reports whether a part of the job may go on as if it had a hold that has ended.
func (h *hold) mayStillBeUsed() bool {
	b := h.request.Binding
	switch {
	case h.term.Reason == ownership.ReleasedByCaller:
		return false
	case b.Supervised:
		return h.stage <= silencing
	case h.wasReleased:
		return false
	case b.Detach > 0:
		return true
	case b.Stream: // its caller may be paused, unless it has closed the stream of a valid hold by itself
		isStreamGone := h.term.Reason == ownership.CallerGone && h.term.State != ownership.Lost
		return !isStreamGone || h.request.hasTimedOut
	}
	return !h.callerLeft
}

// onReleasedByCaller ends each loss of the scope, because the job has said that it is done with it. A step
// that only shares the lease of another hold cannot say that, and no hold can say it for such a step.
func (n *jobs) onReleasedByCaller(h *hold) {
	h.wasReleased = true
	isStep := h.shared && !h.request.isDetached()
	if isStep || !h.wasOwned() {
		return
	}
	isOver := func(lost LostLease) bool { return lost.Scope == h.term.Scope && !lost.wasSharedWith(h) }
	for _, member := range h.request.listJob() {
		n.removeLostLeases(member, isOver)
		n.publishLeases(member)
	}
}

// wasSharedWith reports whether another command or program had the lease of h. It may still work after the
// release of h, so only onHoldEnding ends that loss.
func (l LostLease) wasSharedWith(h *hold) bool {
	hadProcess := l.DetachedBy == ""
	return hadProcess && l.Lease == h.term.Lease && !h.hasEndedAs(l)
}

func (n *jobs) addLostLease(r *request, h *hold) {
	if slices.ContainsFunc(r.lostLeases, h.hasEndedAs) {
		return
	}
	lost := LostLease{
		EndedTerm: toEndedTerm(h.term),
		Encloses:  r == h.request || slices.Contains(r.enclosing, h.term.Key),
	}
	if h.request.isDetached() {
		lost.DetachedBy = h.request.Job
	}
	r.lostLeases = append(r.lostLeases, lost)
	n.storeRequest(r)
}

func (n *jobs) removeLostLeases(r *request, selects func(LostLease) bool) {
	if slices.ContainsFunc(r.lostLeases, selects) {
		r.lostLeases = slices.DeleteFunc(r.lostLeases, selects)
		r.lossEndedAt = n.now.Boot
		n.storeRequest(r)
	}
}

func (n *jobs) storeRequest(r *request) {
	for _, h := range r.holds {
		if h.stage.isHeld() {
			n.records.putHoldOnce(h)
		}
	}
}

// publishLeases tells the gate what the calls of r belong to now.
func (n *jobs) publishLeases(r *request) {
	leases := r.listJobLeases()
	steps := r.listRunningSteps()
	staysAlone := leases == nil && r.jobLeases == nil
	if staysAlone && steps == r.steps {
		return
	}
	r.jobLeases = leases
	r.steps = steps
	for _, h := range r.holds {
		if h.stage != gone {
			n.holds.markJobChanged(h)
		}
	}
}

// isAlone reports whether the state of its only hold decides about all calls of r. The end of a detached hold
// counts as a loss even if its state does not say so.
func (r *request) isAlone() bool {
	if len(r.members) > 0 || len(r.holds) > 1 {
		return false
	}
	return !slices.ContainsFunc(r.lostLeases, func(lost LostLease) bool {
		return r.isDetached() || !r.hasHeld(lost)
	})
}

// listJobLeases leaves out a lost lease while the job has its scope by another hold.
func (r *request) listJobLeases() *JobLeases {
	if r.isAlone() {
		return nil
	}
	leases := &JobLeases{}
	var heldScopes []scope.Scope
	for _, member := range r.listJob() {
		for _, h := range member.holds {
			if h.stage.isHeld() {
				leases.Held = append(leases.Held, h.term.Key)
				heldScopes = append(heldScopes, h.term.Scope)
			}
		}
	}
	for _, lost := range r.lostLeases {
		if !slices.Contains(heldScopes, lost.Scope) {
			leases.Lost = append(leases.Lost, lost.toTerm(r.UID))
		}
	}
	return leases
}

// toStoredJob returns nil if there is nothing to store.
func (r *request) toStoredJob() *StoredJob {
	remembersLeases := len(r.lostLeases) > 0 || len(r.killedLeases) > 0 || r.lossEndedAt != 0
	if len(r.members) == 0 && !remembersLeases && !r.hasLeftJob {
		return nil
	}
	var keys []string
	for _, first := range r.members.oldestFirst() {
		for _, h := range first.request.holds {
			keys = append(keys, h.term.Key.Secret())
		}
	}
	return &StoredJob{
		Members:     strings.Join(keys, " "),
		Lost:        slices.Clone(r.lostLeases),
		HasLeft:     r.hasLeftJob,
		Killed:      slices.Clone(r.killedLeases),
		LossEndedAt: r.lossEndedAt,
	}
}

// restoreMembers needs all holds to be restored.
//
// Data 0.4: its records have only the holds around r.
func (n *jobs) restoreMembers(r *request, c HoldRecord) {
	n.joinHolds(r, parseKeys(c.Enclosing))
	if c.StoredJob != nil {
		n.joinHolds(r, parseKeys(c.StoredJob.Members))
	}
	n.joinByJobID(r)
	n.onHoldsOpened(r)
}

// parseKeys reads keys between spaces. It skips other words.
func parseKeys(text string) (keys []ownership.Key) {
	for word := range strings.FieldsSeq(text) {
		if key, err := ownership.ParseKey(word); err == nil {
			keys = append(keys, key)
		}
	}
	return keys
}

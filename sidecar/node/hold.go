package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// hold is one scope of a request.
type hold struct {
	number  uint64 // orders the holds of a node
	request *request
	wanted  Ask
	stage   stage
	term    ownership.Term // without what the Trust adds
	grant
	endState
}

// grant is what a hold knows of its lease. A request that is made again begins without one.
type grant struct {
	lease       string           // chosen before the request is sent
	version     lease.SetVersion // an older set cannot have the lease yet
	since       time.Time
	limit       boottime.Instant // its latest deadline; zero: none
	limitedBy   string           // what sets that limit, if the authority has said so
	reliance    reliance
	options     LeaseOptions
	live        bool               // it needs no claim
	livePolicy  lease.OnUncleanEnd // with live; empty: the authority has named none
	shared      bool               // the lease was another hold's before
	fromRestart bool               // the lease is from the previous process
	suspended   bool               // it has outlasted its hard deadline
	sealed      *SealedGrant       // nil: this process has no receipt for the lease
	delegation  *delegation        // under which this node has granted the lease; nil: the authority has
}

// reliance says whether the node relies on a lease.
type reliance uint8

const (
	unused   reliance = iota // not yet
	renewed                  // for as long as the session
	lapsed                   // not any more: its deadlines stay as they are
	orphaned                 // its session has ended, so there is nobody to release to
)

// endState is what is known about the end of a hold.
type endState struct {
	endReason       lease.EndReason // the reason that its release gives
	ending          Ending
	sharerSucceeded bool   // a hold that has left its lease has succeeded
	unfenced        bool   // the gate is known to have admitted no request under its lease
	keeps           bool   // its release asks for a keep
	noHandOnReason  string // why the scope was not handed on
	reset           Reset  // the outcome of its reset hook
	refusedAt       uint64 // number of the last message before its release was rejected; 0 once a later set lists the lease
	activity        activity
	graceUntil      boottime.Instant // by then this process has read a release that arrived while it was paused
	callerLeft      bool             // the caller needs to learn nothing more
	waitingRelease  *Ending          // its caller has asked for it while the hold was suspended

	// These are for the history of the scope. They are not stored, so a restart makes them unknown.
	jobResult  lease.JobResult
	sentWrites lease.WriteCount
}

func (h *hold) isRenewed() bool { return h.reliance == renewed }

func (h *hold) isGranted() bool { return h.stage != asked && h.term.Lease != "" }

// carriesSuccess reports whether the release of h says that its ordinal has succeeded. The
// caller of a lost hold is told of the loss instead.
func (h *hold) carriesSuccess() bool {
	return h.ending.Succeeded && h.request.Ordinal != 0 && h.term.State != ownership.Lost
}

// matchesEpoch reports whether l, which has the id of its lease, is the same grant. After a restore
// the authority can grant one request a second time, with the same id and a higher epoch.
func (h *hold) matchesEpoch(l *lease.Lease) bool {
	// A set lists a use as its delegation, or under its own id if the response to its conversion is late.
	if h.isUse() && l.ID != h.lease {
		return h.delegation.LeaseRef == leaseToRef(l)
	}
	return !h.isGranted() || h.term.Epoch == l.Epoch
}

// isFinal reports whether the caller has seen the last state.
func (h *hold) isFinal() bool {
	return h.term.State == ownership.Lost || h.term.State == ownership.Unowned
}

func (h *hold) leaseRef() LeaseRef { return RefOf(h.term) }

func (h *hold) gateEntry() Entry {
	e := Entry{Term: h.term, Renewed: h.isRenewed(), Limit: h.limit, Pausable: h.hasGrace(), Restored: h.fromRestart}
	if e.Pausable && h.isPausable() {
		e.Term.PausedCommand = h.request.Binding.commandID()
	}
	return e
}

// holdsForKey lists the holds that the key of h stands for. The key of the first hold stands for
// the whole request, and so does any key while the request waits.
func (h *hold) holdsForKey() []*hold {
	if h == h.request.holds[0] || h.stage.isUnopened() {
		return h.request.holds
	}
	return []*hold{h}
}

type holdSet map[*hold]bool

func (g holdSet) oldestFirst() []*hold {
	if len(g) == 0 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(g), compareByAge)
}

// addToSet adds h to one of several sets.
func addToSet[K comparable](sets map[K]holdSet, k K, h *hold) {
	if sets[k] == nil {
		sets[k] = holdSet{}
	}
	sets[k][h] = true
}

// removeFromSet removes h from one of several sets, and the set with its last hold.
func removeFromSet[K comparable](sets map[K]holdSet, k K, h *hold) {
	delete(sets[k], h)
	if len(sets[k]) == 0 {
		delete(sets, k)
	}
}

func compareByAge(a, b *hold) int { return cmp.Compare(a.number, b.number) }

// stage is the lifecycle state of a hold. A hold only moves down this list, so stages can be compared
// with < and >. There are two exceptions:
//
//   - If a grant ends before its gate has opened, the hold returns to asked, and the node asks again.
//   - If the heir of a scope is gone, the hold returns to resetDue, and the node resets the scope after all.
type stage uint8

const (
	// The hold has no lease yet.
	asked stage = iota

	// The lease is granted, but no work has run under it yet.
	offered
	storing
	claiming
	claimed
	ready
	vanished

	// The caller has the lease.
	restored
	open

	// The hold is lost or released, but the caller's work may still be running.
	draining
	silencing

	// The caller's work has stopped. The node resets the scope if needed, and returns the lease.
	owing
	settling
	resetDue
	resetting
	returning

	// The hold no longer has a lease at the authority.
	remembered
	gone
)

// stages lists for each stage what a hold waits for, and which stages may follow. A "set" is the list of
// the session's leases and requests that the authority sends.
var stages = [...]struct {
	name, waitsFor string
	next           []stage
}{
	asked:      {"asked", "a grant, or a hold of the same operation whose lease it can share", []stage{offered, restored, open, gone}},
	offered:    {"offered", "its caller, if the caller has to claim the grant", []stage{asked, storing, vanished, silencing}},
	storing:    {"storing", "the write of its record to the disk", []stage{asked, claiming, claimed, vanished, silencing}},
	claiming:   {"claiming", "the response to its claim", []stage{asked, claimed, vanished, silencing}},
	claimed:    {"claimed", "the authority to say how long the lease is valid", []stage{asked, ready, vanished, silencing}},
	ready:      {"ready", "the other scopes of its request, and a confirmed session", []stage{asked, vanished, open, silencing}},
	vanished:   {"vanished", "a set that says why its grant has ended", []stage{asked, silencing}},
	restored:   {"restored", "the first set after a restart", []stage{open, silencing}},
	open:       {"open", "its release or its loss", []stage{draining}},
	draining:   {"draining", "the end of its calls", []stage{silencing}},
	silencing:  {"silencing", "the end of its caller's work", []stage{owing}},
	owing:      {"owing", "a session in which to send its release", []stage{settling, remembered, gone}},
	settling:   {"settling", "the outcomes of its effects", []stage{resetDue, returning, remembered, gone}},
	resetDue:   {"reset-due", "a confirmed session, so that the reset hook can run", []stage{resetting}},
	resetting:  {"resetting", "the reset hook", []stage{returning, gone}},
	returning:  {"returning", "the response to its release", []stage{resetDue, remembered, gone}},
	remembered: {"remembered", "its caller to learn of the loss", []stage{gone}},
	gone:       {"gone", "nothing", nil},
}

// String returns the name of the stage.
func (s stage) String() string { return stages[s].name }

// isUnopened reports whether the caller still waits for the hold.
func (s stage) isUnopened() bool { return s < restored }

// isHeld reports whether the lease belongs to the caller.
func (s stage) isHeld() bool { return s == restored || s == open }

// isClosed reports whether the hold is lost or released.
func (s stage) isClosed() bool { return s > open }

// isQuiescent reports whether all work under the hold has ended: that of the caller, and the reset hook.
func (s stage) isQuiescent() bool {
	hasCallerStopped := s > silencing
	hasHookPending := s == resetDue || s == resetting
	return hasCallerStopped && !hasHookPending
}

// setStage moves a hold to its next stage. It panics if the table of stages does not allow the move:
// the node's state can then no longer be trusted, and a restart rebuilds that state from the disk.
func (h *hold) setStage(s stage) {
	from := stages[h.stage]
	if !slices.Contains(from.next, s) {
		panic(fmt.Sprintf("node: the hold on %s is %s and waits for %s: it cannot become %s", h.term.Scope, h.stage, from.waitsFor, s))
	}
	h.stage = s
}

// recordBlock tells the caller that its release has blocked the scope. The caller of a lost hold does not
// wait for this reply, so it may miss the notice. A reset needs no operator, so it is no block.
func (h *hold) recordBlock(c ReleaseCommand, r *Reply) {
	ended := r.Answer.Lease
	if r.Err != nil || r.Answer.Code != lease.Done || ended == nil {
		return
	}
	awaitsReset := ended.IsResetDue() || h.term.OnUncleanEnd == lease.CleanAfter || h.reset.Result != ""
	if ended.Unsettled && !awaitsReset {
		h.term.BlockNotice = lease.BlockNotice(*ended, c.Quiescence)
	}
}

// recordJobResult keeps the first result that the caller of h reports. Only the hold that has acquired
// the lease speaks for the job: a nested one is a step of it. The result of a lost hold stays unknown,
// because its work was cut off.
func (h *hold) recordJobResult(result lease.JobResult) {
	speaksForJob := !h.shared && h.term.State != ownership.Lost
	if speaksForJob && !h.jobResult.Status.IsKnown() {
		h.jobResult = result
	}
}

// passOnJobResult leaves the result of h to a hold that keeps the lease.
func (h *hold) passOnJobResult(remaining *hold) {
	if h.jobResult.Status.IsKnown() {
		remaining.jobResult = h.jobResult
	}
}

// A keep is stored only in the authority (DESIGN 3, Keep). The node requests it with a release, and
// passes the result to the caller.

// usesKeep reports whether the request makes or demands a keep.
func (m Manner) usesKeep() bool { return m.KeepFor > 0 || m.IfKept }

// recordKeepResult reads from the response to the release of h whether the scope was kept.
func (h *hold) recordKeepResult(r *Reply) {
	if !h.keeps || h.term.State == ownership.Lost {
		return
	}
	keep := r.Answer.Holder
	switch {
	case r.Err != nil:
		h.markNotKept(r.errorText())
	case r.Answer.Code != lease.Done || keep == nil:
		h.markNotKept(cmp.Or(r.Answer.Detail, "the authority is too old to keep a scope; upgrade the authority"))
	default:
		h.term.Reason = ownership.Kept
		h.term.Detail = ""
		h.term.Successor = keep
	}
}

// markNotKept records why there is no keep, if the caller has requested one.
func (h *hold) markNotKept(why string) {
	if h.keeps && h.term.State != ownership.Lost {
		h.term.Reason, h.term.Detail = ownership.NotKept, why
	}
}

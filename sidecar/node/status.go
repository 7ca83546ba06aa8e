package node

import (
	"cmp"
	"slices"

	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Status is what a node knows of its session.
type Status struct {
	// Session is empty if the node has none.
	Session string
	Nonce   string
	// Detail says what is wrong with the session.
	Detail string
	// Confirmed is the start of the session's present ttl. It is zero if the session was never confirmed.
	Confirmed boottime.Instant
	// Version is that of the applied set.
	Version lease.SetVersion
	Holds   int
	// Owed counts the ended leases for which the authority expects an account.
	Owed int
	// Uncovered counts the Owed leases for which the journal may lack effects.
	Uncovered int
	// Working counts the holds that have ended, and whose command or reset hook may still act.
	Working int
	// Unrecorded counts the results of leases that the authority may lack.
	Unrecorded int

	// LostCache says that the record of a command that ran under an earlier lease may be gone.
	LostCache bool
	// IgnoresWitness is as in Trust.
	IgnoresWitness bool
}

// KnowsWhatIsLeft reports whether the journal has all that the leases from before a data loss have left.
// Until the session is confirmed, such a lease may not have ended here. And a command is recorded
// as unknown only when the node stops waiting for it. Results that the store may have lost go first.
func (s Status) KnowsWhatIsLeft(now boottime.Instant, b lease.Budget) bool {
	isConfirmed := s.Confirmed != 0 && now.Sub(s.Confirmed) < b.UncertainAfter
	nothingIsPending := s.Working == 0 && s.Unrecorded == 0
	return isConfirmed && nothingIsPending && !s.LostCache
}

func (n *Node) Status() Status {
	detail := cmp.Or(n.session.detail, n.records.describeDiskProblem(), n.session.siteWaitReason, n.session.currentStoreFailure())
	return Status{
		Session:    n.session.id,
		Nonce:      n.session.nonce,
		Detail:     cmp.Or(detail, n.alarms.describeWait()),
		Confirmed:  n.trust.confirmed,
		Version:    n.versions.Applied,
		Holds:      len(n.holds.byKey),
		Owed:       len(n.accounts.owed),
		Uncovered:  n.accounts.uncovered,
		Working:    len(n.quiescence.active),
		Unrecorded: len(n.results.unrecorded),

		LostCache:      n.accounts.hasLostCache(),
		IgnoresWitness: n.alarms.isIgnored,
	}
}

// Registration returns what to send on a new connection, without the stored receipts. It reports
// false until the first Write is done, and after Close.
func (n *Node) Registration() (Registration, bool) {
	s := &n.session
	r := Registration{Nonce: s.nonce, BootID: n.cfg.BootID, LockFile: n.cfg.LockFile, TTL: n.cfg.Budget.TTL, Grace: n.cfg.Grace}
	r.Resume = s.record.ID
	if s.id == "" {
		r.ResumeNonce = s.record.Nonce
	}
	return r, s.phase == running
}

// Notice returns the current state of a hold.
func (n *Node) Notice(key ownership.Key) (Notice, bool) {
	if h := n.holds.byKey[key]; h != nil {
		return n.holds.buildNotice(h), true
	}
	return Notice{}, false
}

// Renewal returns the notice of a hold if it depends on the Trust.
func (n *Node) Renewal(key ownership.Key) (Notice, bool) {
	if r := n.requests.byKey[key]; r != nil && slices.ContainsFunc(r.holds, (*hold).isRenewed) {
		return n.holds.buildNotice(r.holds[0]), true
	}
	if h := n.holds.byKey[key]; h != nil && h.isRenewed() {
		return n.holds.buildNotice(h), true
	}
	return Notice{}, false
}

// Held returns a hold with its caller. Only the gate knows InFlight.
func (n *Node) Held(key ownership.Key) (Held, bool) {
	h := n.holds.byKey[key]
	if h == nil {
		return Held{}, false
	}
	r := h.request
	needsRenewals := h.stage.isHeld() && r.needsRenewals()
	return Held{
		Term:      n.holds.currentTerm(h),
		UID:       r.UID,
		Binding:   r.Binding,
		Process:   r.process(),
		Lineage:   r.Lineage,
		Job:       r.Job,
		Link:      r.Origin.Link,
		By:        r.Origin.By,
		Survivors: n.survivors.nameRemainingProcesses(h),

		IsController: r.IsController,
		FreshPolicy:  h.policyFetch.result,

		NeedsRenewals:  needsRenewals,
		HasRunningStep: needsRenewals && r.hasRunningStep(),
		MayStopStep:    h.stage.isHeld() || n.survivors.isStoppingStep(h),

		Attempts: r.listAttemptLeases(),
	}, true
}

// Keys lists all holds, the oldest first.
func (n *Node) Keys() []ownership.Key {
	keys := make([]ownership.Key, 0, len(n.holds.byKey))
	for _, h := range n.holds.oldestFirst() {
		keys = append(keys, h.term.Key)
	}
	return keys
}

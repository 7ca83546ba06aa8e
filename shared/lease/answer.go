package lease

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Code is the result of a request.
type Code string

// The codes. A refusal is an answer, not an error: it is stored under the
// command id and replayed like any other.
const (
	Acquired     Code = "acquired"
	Busy         Code = "busy"
	Rejected     Code = "rejected"
	Claimed      Code = "claimed"
	Renewed      Code = "renewed"
	Done         Code = "done"          // released, closed, swept, force-released
	IsDraining   Code = "draining"      // ended early, waits for the holder's silence
	AlreadyEnded Code = "already-ended" // a retry; nothing changed (FC-10, FC-84)
	Lost         Code = "lost"          // the lease named is not the holder's any more
	Registered   Code = "registered"
	Resumed      Code = "resumed"
	Wait         Code = "wait"   // the node's former session has not run out; RetryAfter says when
	Queued       Code = "queued" // the request waits in the authority; its leases come with the session's set

	// Provisional answers a heartbeat during the recovery from a failover. Nothing was stored, but no lease
	// ends by time for Remaining. It extends only holds whose deadline has not passed (DESIGN 5.8).
	Provisional Code = "provisional"
)

// Reason refines a Code in a word that programs can match. Each constant has a row in reasons.go.
type Reason string

const (
	NoReason         Reason = ""
	SessionUnknown   Reason = "session-unknown"
	SessionExpired   Reason = "session-expired"
	SessionEnded     Reason = "session-ended"
	WrongNonce       Reason = "wrong-nonce" // another process of this node took over
	TTLOutOfBounds   Reason = "ttl-out-of-bounds"
	ScopeBlocked     Reason = "blocked"
	ScopeQuarantined Reason = "quarantined"
	ScopeCleaning    Reason = "cleaning"  // blocked until its reset hook has run, which happens by itself
	ScopeReopening   Reason = "reopening" // of a parked waiter: blocked until the time of Policy.ReopenAfter is over, or until a report that is due
	EpochExhausted   Reason = "epoch-exhausted"
	WrongEpoch       Reason = "wrong-epoch"
	NoLease          Reason = "no-lease"
	NodeConflict     Reason = "node-conflict" // a second live instance of one node (FC-06)
	KeyConflict      Reason = "key-conflict"  // one command id, two digests
	CommandTooOld    Reason = "command-too-old"
	HistoryCut       Reason = "history-cut" // with Busy: what was lost may still be held; of a parked waiter: nodes have yet to report
	InvalidRequest   Reason = "invalid-request"
	UpgradeNeeded    Reason = "upgrade-needed"   // one side is too old for the request; the detail names it
	NotBlocked       Reason = "not-blocked"      // there is nothing to reconcile
	NotReconciler    Reason = "not-reconciler"   // the caller does not hold the lease to reconcile
	Unresolved       Reason = "unresolved"       // effects that nobody has checked
	Switchover       Reason = "switchover"       // with Busy: no grants during a planned switchover of the database
	NeverFits        Reason = "never-fits"       // more units than the scope has
	VersionConflict  Reason = "version-conflict" // the scope was held again after the caller had read its epoch
	Outdated         Reason = "outdated"         // a request with a higher ordinal has started
	WrongOrdinal     Reason = "wrong-ordinal"    // not the one that the caller saw
	QueueFull        Reason = "queue-full"
	GroupBusy        Reason = "group-busy"       // mode reject-new, and another request runs or waits
	NotSupersedable  Reason = "not-supersedable" // mode cancel-previous, and another request cannot be replaced
	ReplacedByNewer  Reason = "superseded"
	WaitOver         Reason = "wait-timeout"
	Cancelled        Reason = "cancelled"
	Deadlock         Reason = "deadlock"
	SelfDeadlock     Reason = "self-deadlock"  // another holder of its own operation has the scope
	ForeignTenant    Reason = "foreign-tenant" // the scope is outside the tenants of the node
	NotWaiting       Reason = "not-waiting"    // the request that an operator has named is in no queue
	NoSuccessor      Reason = "no-successor"   // the request that was to get the scope next does not wait for it

	OutcomeConflict Reason = "outcome-conflict" // the outcome contradicts the stored one, which stays
	Unchanged       Reason = "unchanged"        // with a success: the same was stored before, so nothing was recorded
)

// Answer is the response to one request. Remaining is counted from the sending
// of the request that it answers; it is never stored, so that a replayed
// response extends nothing (DESIGN 3, Session 5-6; FC-92).
type Answer struct {
	Code   Code   `json:"code"`
	Reason Reason `json:"reason,omitempty"`
	// Detail explains the response to users, and names the values.
	Detail string `json:"detail,omitempty"`
	// Site is the site to ask instead, if Reason is OtherSite.
	Site  string `json:"site,omitempty"`
	Lease *Lease `json:"lease,omitempty"`
	// More has the leases that were granted with Lease, for a set of scopes. In the response to a release it has the
	// new delegation.
	More    []Lease  `json:"more,omitempty"`
	Session *Session `json:"session,omitempty"`
	// Version is the version of the session's set of leases after this command.
	Version SetVersion `json:"version"`
	Holder  *Summary   `json:"holder,omitempty"`
	// Epoch is the epoch of the scope after this command.
	Epoch epoch.Epoch `json:"epoch,omitempty"`
	// Receipt is the receipt of Lease.
	Receipt epoch.Receipt `json:"receipt,omitempty"`
	// Receipts are the receipts of the leases in More.
	Receipts []epoch.Receipt `json:"receipts,omitempty"`

	// Reservation is the one that was made, changed or consumed, or that is in the way. In a grant,
	// it is the one before which the lease must end.
	Reservation *reservation.Reservation `json:"reservation,omitempty"`
	// Taken says what leaves no room for a reservation.
	Taken []reservation.Taker `json:"taken,omitempty"`

	Remaining time.Duration `json:"-"`
	// RetryAfter is the time after which a retry may help.
	RetryAfter time.Duration `json:"retry_after,omitempty"`
	// Delegate is the policy's Delegate. It is set after a release, if the policy allows a delegation.
	Delegate time.Duration `json:"delegate,omitempty"`
}

// ReasonAndDetail returns the detail with its reason in front, as in "frozen: by ann until 12:00".
func (a Answer) ReasonAndDetail() string { return string(a.Reason) + ": " + a.Detail }

// Summary describes the holder of a scope, and whether it is alive, for a caller whose
// request was refused (FC-85).
type Summary struct {
	Scope     scope.Scope   `json:"scope"`
	Lease     string        `json:"lease"`
	Holder    Holder        `json:"holder"`
	Origin    Origin        `json:"origin,omitzero"`
	Node      string        `json:"node"`
	Epoch     epoch.Epoch   `json:"epoch"`
	State     State         `json:"state"`
	Since     time.Time     `json:"since"`
	Alive     bool          `json:"alive"`
	ExpiresIn time.Duration `json:"expires_in"`       // of its session; zero when not alive
	Until     time.Time     `json:"until,omitzero"`   // the planned end of the lease, such as that of a loan or a keep
	Shared    bool          `json:"shared,omitempty"` // as Lease.IsShared
	KeptBy    Holder        `json:"kept_by,omitzero"` // as Lease.KeptBy
}

func newRejection(r Reason, detail string) Answer {
	return Answer{Code: Rejected, Reason: r, Detail: detail}
}

// DescribeLiveness says whether a holder still renews its lease, as a clause.
func DescribeLiveness(state State, isAlive bool) string {
	switch {
	case isAlive:
		return "its node is alive"
	case state == Draining: // a revoked node is not alive, though it need not be silent
		return "its lease is ending"
	}
	return "its node is silent"
}

// Summarize describes the holder of l, and whether it is alive.
func (f Facts) Summarize(l Lease, s Session) *Summary {
	sum := &Summary{
		Scope:     l.Scope,
		Lease:     l.ID,
		Holder:    l.Holder,
		Origin:    l.Origin,
		Node:      l.Node,
		Epoch:     l.Epoch,
		State:     l.State,
		Since:     l.AcquiredAt,
		Alive:     f.AppearsAlive(s),
		ExpiresIn: f.Remaining(s),
		Until:     l.PlannedEnd(),
		Shared:    l.IsShared(),
		KeptBy:    l.KeptBy(),
	}
	if l.isSessionless() {
		sum.ExpiresIn = max(f.timeUntilLimit(l), 0)
		sum.Alive = sum.ExpiresIn > 0
	}
	return sum
}

// Why the authority's configuration refuses a request of a node.
const (
	NotAllowed    Reason = "not-allowed"    // no grant of the node covers the scope
	QuotaExceeded Reason = "quota-exceeded" // with Busy: its tenant or node has too many leases or waiting requests
	RateLimited   Reason = "rate-limited"   // with Busy: its tenant or node sends too many requests
)

// Limited reports whether a quota or a rate refused the request. The caller may ask again
// after RetryAfter.
func (a Answer) Limited() bool { return reasons[a.Reason].IsLimit }

// WrongSite refuses a node whose authority.site is not the site of the authority.
const WrongSite Reason = "wrong-site"

// WrongSiteDetail names both sites. found is empty for an authority without a name.
func WrongSiteDetail(wanted, found string) string {
	if found == "" {
		return fmt.Sprintf("authority.site is %.63q, and the authority has no site.name", wanted)
	}
	return fmt.Sprintf("authority.site is %.63q, and the authority is site %.63q", wanted, found)
}

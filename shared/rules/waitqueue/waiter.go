package waitqueue

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Waiter is one request that waits for all of its scopes at once. The authority builds it from the request
// of a node and the policies of that moment, so a later change of a policy does not affect it (FC-39). It is
// stored as JSON, and only if it has to wait. A field does not change in the queue unless its comment says so.
type Waiter struct {
	// ID is a ULID that the sidecar chooses for each attempt. A request with a known id is not made twice.
	// It also breaks ties in the order of a queue.
	ID string `json:"id"`
	// Session gets the leases. The waiter is granted only while that session is alive, and leaves when it ends.
	Session string `json:"session"`
	// Node is the name in the certificate of the sidecar that has asked.
	Node string `json:"node"`
	lease.Requester
	// ScopeRequests has at least one scope, and each only once. All are granted in one transaction, or none is.
	ScopeRequests []ScopeRequest `json:"asks"`
	// Mode is what the request does to others when it arrives. It comes from the request, or else from the
	// policies. It is queue, whatever they say, for a request for devices, and for one that demands a keep or
	// finds one when it arrives.
	Mode lease.Mode `json:"mode"`
	// Priority is 0 to MaxPriority, and a higher one goes first. An operator can change it. Use Prioritize,
	// which also moves OrderAt.
	Priority int `json:"priority,omitempty"`
	// Ordinal orders the runs of a scope: the request is refused once a higher one has started. 0 means none.
	Ordinal uint64 `json:"ordinal,omitempty"`
	// Supersedable says that a newer request may take its place, in the queue and later as the holder. The
	// policies of all its scopes allow that, and so does its operation.
	Supersedable bool `json:"supersedable,omitempty"`
	// Replaceable says that it replaces older waiting requests when it arrives, and that a newer one may
	// replace it while it waits. It is set in mode latest, if the operation allows that. Continue clears it.
	Replaceable bool `json:"replaceable,omitempty"`
	// Rollback says that its operation is a rollback, so Ordinal may be lower than one that has started.
	Rollback bool `json:"rollback,omitempty"`
	// Operation is stored with each lease, for the history. No rule reads it.
	// Data 0.8: it stored none, and drops it when it stores the waiter again.
	Operation lease.Operation `json:"operation,omitempty"`
	// Heir says that a holder with the same Lineage will hand a scope on to it. It is parked while such a
	// holder has the scope, and is not refused as a deadlock with its own operation.
	Heir bool `json:"heir,omitempty"`
	// IfKept refuses it unless each of its scopes is kept for its lineage, or is still held by that.
	IfKept bool `json:"if_kept,omitempty"`
	// Continues says that a scope was kept for it, so it goes before all waiters without this flag. Continue
	// sets it, when the request arrives or when the keep is made. It stays set if the keep ends.
	Continues bool `json:"continues,omitempty"`
	// Finishing says that the handover of a domain waits for its operation, so it goes before all but those
	// that continue a keep. The authority sets it, when the request arrives or later, and never clears it.
	Finishing bool `json:"finishing,omitempty"`
	lease.RequestTerms

	// Devices has an entry for each device that the authority is to choose; see AsksForDevices. The grant
	// fills in their scopes. Only such a request has the next four fields, which are set when it arrives.
	Devices []DeviceRequest `json:"devices,omitempty"`
	// Enclosed says that its job runs inside the hold of a device, as its sidecar knows.
	Enclosed bool `json:"enclosed,omitempty"`
	// Nested says that its operation had a lease whose holder may wait for it. It may then take a device that
	// is set aside for an earlier waiter, which could otherwise wait for ever.
	Nested bool `json:"nested,omitempty"`
	// HeldDevices are the devices that its process held, as its sidecar knows. They count with or without a lineage.
	HeldDevices []scope.Scope `json:"held_devices,omitempty"`
	// SessionTTL is the ttl of Session, which the policy of a device must allow. It is zero until that is checked.
	SessionTTL time.Duration `json:"session_ttl,omitempty"`

	// Passes changes in the queue, and only for a waiter for several devices.
	Passes PassRecord `json:"passes,omitzero"`

	// All times are by the clock of the store.

	// EnqueuedAt is when the authority received this attempt. Enqueue sets it.
	EnqueuedAt time.Time `json:"enqueued_at"`
	// AskedAt is when its job first asked, by the wait that the sidecar reports, or zero if it reports none. It
	// decides which of two requests without ordinals is older, and gives no position.
	AskedAt time.Time `json:"asked_at,omitzero"`
	// PlacedAt is before EnqueuedAt, if the request has a position from its job's earlier wait or from a
	// request that it replaced. Otherwise it is zero. Read it with Placed.
	PlacedAt time.Time `json:"placed_at,omitzero"`
	// OrderAt is its position in all of its queues: the earlier goes first. It is Placed minus priority*aging,
	// and much earlier with Continues or Finishing. Only Prioritize changes it, so aging needs no re-sorting.
	OrderAt time.Time `json:"order_at"`
	// WaitUntil is EnqueuedAt plus the wait of the request. After that it leaves with lease.WaitOver.
	WaitUntil time.Time `json:"wait_until"`

	// State is Waiting from Enqueue on. Serve or Leave changes it once, and that is final.
	State State `json:"state"`
	// Parked says for users why time and releases alone cannot satisfy the waiter. It is empty if they can,
	// and unless State is Waiting. A parked waiter keeps its position, and lets others pass. Parked, ParkedBy and
	// ParkedFor change together, in Park and ParkClosed.
	Parked string `json:"parked,omitempty"`
	// ParkedBy is the scope of ScopeRequests that it is parked for. Until something changes there, its other scopes
	// need not know of the waiter.
	ParkedBy scope.Scope `json:"parked_by,omitzero"`
	// ParkedFor is the reason in Parked, for programs. It is empty while an heir waits for its operation.
	// Data 0.1: it is always empty.
	ParkedFor lease.Reason `json:"parked_for,omitempty"`

	// Reason and Detail say why it has left without a grant, for programs and for users. Leave sets them.
	Reason lease.Reason `json:"reason,omitempty"`
	Detail string       `json:"detail,omitempty"`
	// Site is the site to ask instead, if Reason is lease.OtherSite.
	Site string `json:"site,omitempty"`
	// EndedAt is when it was granted or left. It is zero while it waits.
	EndedAt time.Time `json:"ended_at"`
}

// ScopeRequest is a number of units of one scope. Only GivenBackBy changes in the queue.
type ScopeRequest struct {
	Scope scope.Scope `json:"scope"`
	// Units is what the lease takes, after the policy was applied. 0: none, so it runs beside others.
	Units int `json:"units"`
	// Lease is the id that the lease will have. The sidecar chooses it, to recognize the grant in any set.
	Lease string `json:"lease"`
	// Expected, Reservation and Override become the fields of lease.AcquireRequest with these names.
	Expected    *epoch.Epoch `json:"expected,omitempty"`
	Reservation string       `json:"reservation,omitempty"`
	Override    string       `json:"override,omitempty"`
	// PassFor is how long after Placed requests for this scope alone may pass the waiter, if that is a set.
	// It comes from the policy. Zero: none may.
	PassFor time.Duration `json:"pass_for,omitempty"`
	// GivenBackBy names who has given the scope back for its pipeline while the request waited. The scope is
	// then not kept after this lease. Empty: nobody has.
	GivenBackBy string `json:"given_back_by,omitempty"`
}

type State string

// The states of a waiter. Only Waiting is not final.
const (
	Waiting State = "waiting"
	Granted State = "granted"
	Left    State = "left" // Reason says why
)

// Enqueue gives the waiter its position: order_at = enqueued_at - priority*aging.
// All queues of an authority have the same aging.
func (w Waiter) Enqueue(now time.Time, aging time.Duration) Waiter {
	w.State = Waiting
	w.EnqueuedAt = now
	return w.Prioritize(w.Priority, aging)
}

// Placed returns the time from which the position of w in its queues counts.
func (w Waiter) Placed() time.Time { return cmp.Or(w.PlacedAt, w.EnqueuedAt) }

// Prioritize gives the waiter the position that it would have if it had come with this priority.
func (w Waiter) Prioritize(priority int, aging time.Duration) Waiter {
	w.Priority = priority
	w.OrderAt = w.Placed().Add(-time.Duration(priority) * aging)
	lead := lease.MaxWait + (MaxPriority+1)*aging // enough to pass the oldest request with the highest priority
	switch {
	case w.Continues: // a finishing request may wait for its keep
		w.OrderAt = w.OrderAt.Add(-2 * lead)
	case w.Finishing:
		w.OrderAt = w.OrderAt.Add(-lead)
	}
	return w
}

// Continue puts the waiter before all that continue no keep. It does so in each of its queues:
// all queues have one order, and a request before it in any of them may wait for that keep.
func (w Waiter) Continue(aging time.Duration) Waiter {
	w.Continues = true
	w.Replaceable = false // its pipeline runs already
	return w.Prioritize(w.Priority, aging)
}

// Request is what the waiter asks of one of its scopes.
func (w Waiter) Request(a ScopeRequest) lease.AcquireRequest {
	return lease.AcquireRequest{
		Session:      w.Session,
		LeaseID:      a.Lease,
		Requester:    w.Requester,
		RequestTerms: w.RequestTerms,
		Units:        a.Units,
		Beside:       a.Units == 0,
		Expected:     a.Expected,
		Ordinal:      w.Ordinal,
		Supersedable: w.Supersedable,
		Rollback:     w.Rollback,
		Reservation:  a.Reservation,
		Override:     a.Override,
		IfKept:       w.IfKept,
		Finishing:    w.Finishing || w.Continues,
		GivenBackBy:  a.GivenBackBy,
	}
}

// Takes reports whether w needs something of a scope that others could want.
func (w Waiter) Takes(a ScopeRequest) bool { return a.Units > 0 || w.Purpose != lease.Work }

// Scopes lists the scopes that the waiter requests.
func (w Waiter) Scopes() []scope.Scope {
	out := make([]scope.Scope, len(w.ScopeRequests))
	for i, a := range w.ScopeRequests {
		out[i] = a.Scope
	}
	return out
}

// Park keeps the position of w in its queues, and lets others pass it. The parameter `by` is the scope
// that w cannot have, and `why` is the text for users.
func (w Waiter) Park(by scope.Scope, why string) Waiter {
	w.Parked = why
	w.ParkedBy = by
	w.ParkedFor = lease.NoReason
	return w
}

// ParkClosed parks w because a scope is closed to it. Sidecars without ParkedFor read
// the reason from Parked, before the first colon.
func (w Waiter) ParkClosed(by scope.Scope, reason lease.Reason, detail string) Waiter {
	w = w.Park(by, string(reason)+": "+detail)
	w.ParkedFor = reason
	return w
}

// Unpark returns w without the effects of Park.
func (w Waiter) Unpark() Waiter { return w.Park(scope.Scope{}, "") }

// Leave ends the waiting without a grant.
func (w Waiter) Leave(at time.Time, why lease.Reason, detail string) Waiter {
	w.State = Left
	w.Reason = why
	w.Detail = detail
	w.EndedAt = at
	return w.Unpark()
}

// Serve ends the waiting with a grant.
func (w Waiter) Serve(at time.Time) Waiter {
	w.State = Granted
	w.EndedAt = at
	return w.Unpark()
}

// Validate refuses a waiter that no queue can order or serve. The error names
// the field, its value and what is allowed.
func (w Waiter) Validate() error {
	if w.ID == "" {
		return errors.New("id: must not be empty")
	}
	if w.Priority < 0 || w.Priority > MaxPriority {
		return fmt.Errorf("priority %d: must be 0 to %d", w.Priority, MaxPriority)
	}
	if len(w.ScopeRequests) == 0 {
		return errors.New("asks: must name at least one scope")
	}
	named := map[scope.Scope]bool{}
	for _, a := range w.ScopeRequests {
		if a.Units < 0 {
			return fmt.Errorf("units %d of scope %s: must not be negative", a.Units, a.Scope)
		}
		if named[a.Scope] {
			return fmt.Errorf("scope %s: is named twice; ask for all of its units at once", a.Scope)
		}
		named[a.Scope] = true
	}
	return nil
}

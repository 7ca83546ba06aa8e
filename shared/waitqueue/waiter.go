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

// Waiter is one request that waits for all of its scopes at once. What it asks for is fixed when it
// is enqueued (FC-39). Its priority, its position and its state can change.
type Waiter struct {
	ID       string        `json:"id"` // ULID, chosen by its sidecar; breaks ties of the order key
	Session  string        `json:"session"`
	Node     string        `json:"node"`
	Holder   lease.Holder  `json:"holder"`
	Origin   lease.Origin  `json:"origin,omitzero"`
	Purpose  lease.Purpose `json:"purpose"`
	Lineage  string        `json:"lineage,omitempty"` // the operation that it belongs to, over several holders
	Asks     []Ask         `json:"asks"`
	Mode     lease.Mode    `json:"mode"`
	Priority int           `json:"priority,omitempty"` // 0 to MaxPriority, higher goes first
	Ordinal  uint64        `json:"ordinal,omitempty"`  // 0: none
	// Supersedable: a newer request of the group may take its place.
	Supersedable bool `json:"supersedable,omitempty"`
	// Replaceable: its mode is latest, and its operation lets a newer request replace it while it waits.
	Replaceable bool `json:"replaceable,omitempty"`
	// Rollback: its ordinal may be lower than one that has succeeded.
	Rollback bool `json:"rollback,omitempty"`
	// Heir: its own operation holds the scope and will hand it on.
	Heir bool `json:"heir,omitempty"`
	// IfKept: it is refused unless each of its scopes is kept for its lineage.
	IfKept bool `json:"if_kept,omitempty"`
	// Continues: a scope was kept for it, so it goes before all others.
	Continues bool `json:"continues,omitempty"`
	// Finishing: a handover waits for its operation, so it goes before all but those that continue a keep.
	Finishing bool `json:"finishing,omitempty"`
	// Live: its sidecar takes a grant that needs no claim.
	Live bool `json:"live,omitempty"`
	// Covered is lease.AcquireRequest.Covered. It is not stored, because only an immediate grant uses it.
	Covered bool `json:"-"`
	// Devices are chosen by the authority; see AsksForDevices. Only such a request has the next four fields.
	Devices    []DeviceAsk   `json:"devices,omitempty"`
	Enclosed   bool          `json:"enclosed,omitempty"` // its sidecar knows the hold of a device around it
	Nested     bool          `json:"nested,omitempty"`   // when it came, a holder may have been waiting for it
	Confined   bool          `json:"confined,omitempty"`
	SessionTTL time.Duration `json:"session_ttl,omitempty"`

	EnqueuedAt time.Time `json:"enqueued_at"`
	// AskedAt is when its job first asked, if the request was sent again later; else zero.
	AskedAt time.Time `json:"asked_at,omitzero"`
	// PlacedAt is the position that it has from its job's earlier wait, or from a request that it
	// replaced; else zero.
	PlacedAt time.Time `json:"placed_at,omitzero"`
	// OrderAt is Placed minus priority*aging. Time does not change it, so
	// that aging needs no re-sorting. Only Prioritize does.
	OrderAt   time.Time `json:"order_at"`
	WaitUntil time.Time `json:"wait_until"`

	State State `json:"state"`
	// Parked says why time and releases alone cannot satisfy the waiter; empty
	// when they can.
	Parked string `json:"parked,omitempty"`
	// ParkedBy is the scope that the waiter is parked for. Until something changes there,
	// its other scopes need not know of the waiter.
	ParkedBy scope.Scope `json:"parked_by,omitzero"`
	// ParkedFor is the reason in Parked, for programs. It is empty for an heir, and
	// for a waiter that an older authority has parked.
	ParkedFor lease.Reason `json:"parked_for,omitempty"`

	Reason  lease.Reason `json:"reason,omitempty"` // why it has left without a grant
	Detail  string       `json:"detail,omitempty"`
	Site    string       `json:"site,omitempty"` // with lease.OtherSite: the one to ask
	EndedAt time.Time    `json:"ended_at"`
}

// Ask is a scope request: a number of units of one scope. Lease is the identity that the lease
// gets when it is granted.
type Ask struct {
	Scope    scope.Scope  `json:"scope"`
	Units    int          `json:"units"` // 0: it takes none, and runs beside others
	Lease    string       `json:"lease"`
	Expected *epoch.Epoch `json:"expected,omitempty"`
	// Reservation becomes the lease; Override is the reason to bypass freezes.
	Reservation string `json:"reservation,omitempty"`
	Override    string `json:"override,omitempty"`
	// PassFor is how long requests for this scope alone may pass the waiter, if that is a set.
	PassFor time.Duration `json:"pass_for,omitempty"`
	// GivenBackBy names who has given the scope back meanwhile. It is then not kept for the pipeline.
	GivenBackBy string `json:"given_back_by,omitempty"`
}

// State is the state of a waiter.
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
func (w Waiter) Request(a Ask) lease.AcquireRequest {
	return lease.AcquireRequest{
		Session: w.Session, LeaseID: a.Lease, Holder: w.Holder, Origin: w.Origin, Purpose: w.Purpose,
		Units: a.Units, Beside: a.Units == 0, Expected: a.Expected,
		Lineage: w.Lineage, Ordinal: w.Ordinal, Supersedable: w.Supersedable, Rollback: w.Rollback,
		Reservation: a.Reservation, Override: a.Override, Live: w.Live, Covered: w.Covered, IfKept: w.IfKept,
		Finishing: w.Finishing || w.Continues, GivenBackBy: a.GivenBackBy,
	}
}

// Takes reports whether w needs something of a scope that others could want.
func (w Waiter) Takes(a Ask) bool { return a.Units > 0 || w.Purpose != lease.Work }

// Scopes lists the scopes that the waiter requests.
func (w Waiter) Scopes() []scope.Scope {
	out := make([]scope.Scope, len(w.Asks))
	for i, a := range w.Asks {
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
	if len(w.Asks) == 0 {
		return errors.New("asks: must name at least one scope")
	}
	named := map[scope.Scope]bool{}
	for _, a := range w.Asks {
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

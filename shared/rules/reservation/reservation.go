package reservation

import (
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
)

// Kind distinguishes reservations of units, freezes and drains. Kinds, causes and
// states persist and travel as their text.
type Kind string

const (
	Units  Kind = "units"  // units of one scope are set aside for their owner
	Freeze Kind = "freeze" // on a pattern of scopes: holders continue, no new lease is granted
	Drain  Kind = "drain"  // the same for one scope, until it is lifted
)

func Kinds() []Kind { return []Kind{Units, Freeze, Drain} }

// Cause says in a word why a scope is drained.
type Cause string

const (
	Maintenance Cause = "maintenance"
	Unhealthy   Cause = "unhealthy"
	Retired     Cause = "retired"
	OtherCause  Cause = "other"
)

type State string

// Pending and Active are alive; the others are ends.
const (
	Pending  State = "pending"  // it has not started yet
	Active   State = "active"   // it has started and is not consumed yet, or it closes what it covers
	Consumed State = "consumed" // became a lease
	Released State = "released" // released by its owner, or lifted by an operator
	Expired  State = "expired"  // its time passed unused
	Failed   State = "failed"   // its time passed while nobody could be granted
)

// Alive reports whether the reservation still counts.
func (s State) Alive() bool { return s == Pending || s == Active }

// Reservation is a reservation, freeze or drain from StartsAt up to, not including, ExpiresAt. IDs
// are ULIDs.
type Reservation struct {
	ID   string `json:"id"`
	Kind Kind   `json:"kind"`
	// On is the scope. For a freeze it is a pattern of scopes of one tenant.
	On string `json:"on"`
	// Except has the patterns in which a freeze does not apply, with spaces between them. Only a
	// freeze that came with a domain, or was lifted in one, has any. It never changes.
	Except string `json:"except,omitempty"`
	// Owner is whom the units are for. For a freeze or a drain it is who has made it.
	Owner string `json:"owner"`
	// Why is a text for users. For a drain it is the health note.
	Why   string `json:"why,omitempty"`
	Cause Cause  `json:"cause,omitempty"`
	Units int    `json:"units,omitempty"`
	// Hard bounds every lease that could reach into the time.
	Hard     bool      `json:"hard,omitempty"`
	StartsAt time.Time `json:"starts_at"`
	// ExpiresAt is zero for one that lasts until it is lifted.
	ExpiresAt time.Time `json:"expires_at"`
	State     State     `json:"state"`

	// The following fields say what has become of the reservation.

	// Lease is the id of the lease that has consumed it.
	Lease     string    `json:"lease,omitempty"`
	EndedAt   time.Time `json:"ended_at"`
	EndedBy   string    `json:"ended_by,omitempty"`
	EndDetail string    `json:"end_detail,omitempty"`
}

// At returns the reservation as time alone makes it: Active from StartsAt,
// Expired from ExpiresAt.
func (r Reservation) At(now time.Time) Reservation {
	switch {
	case !r.State.Alive():
	case r.hasExpired(now):
		r.State, r.EndedAt = Expired, r.ExpiresAt
	case !now.Before(r.StartsAt):
		r.State = Active
	}
	return r
}

// IsActiveAt reports whether r is in force at a time.
func (r Reservation) IsActiveAt(now time.Time) bool { return r.At(now).State == Active }

// Tenant returns the owner of what r is on.
func (r Reservation) Tenant() string {
	tenant, _, _ := strings.Cut(r.On, "/")
	return tenant
}

// Covers reports whether r applies to s.
func (r Reservation) Covers(s scope.Scope) bool { return r.Matches(s.String()) }

// Consume turns the reservation into a lease, which the caller writes in the same
// transaction. It returns *NotDueError before StartsAt and *EndedError after an
// end.
func (r Reservation) Consume(lease string, now time.Time) (Reservation, error) {
	if r.Kind != Units {
		return r, &InvalidError{"reservation", r.ID, "a reservation of units, not a " + string(r.Kind)}
	}
	r = r.At(now)
	if r.State == Pending {
		return r, &NotDueError{Reservation: r}
	}
	ended, err := r.endWithState(Consumed, now)
	if err == nil {
		ended.Lease = lease
	}
	return ended, err
}

// Return makes the reservation valid again: the lease that consumed it has ended
// before anything ran under it. Every other end is final.
func (r Reservation) Return(lease string, now time.Time) Reservation {
	if r.State == Consumed && r.Lease == lease {
		r.State = Pending
		r.Lease = ""
		r.EndedAt = time.Time{}
	}
	return r.At(now)
}

// Release releases the reservation, or lifts a freeze or drain; why may be empty.
// It returns *EndedError after an end.
func (r Reservation) Release(by, why string, now time.Time) (Reservation, error) {
	ended, err := r.At(now).endWithState(Released, now)
	if err == nil {
		ended.EndedBy, ended.EndDetail = by, why
	}
	return ended, err
}

func (r Reservation) endWithState(s State, now time.Time) (Reservation, error) {
	if !r.State.Alive() {
		return r, &EndedError{Reservation: r}
	}
	r.State, r.EndedAt = s, now
	return r, nil
}

func (r Reservation) hasExpired(at time.Time) bool {
	return !r.ExpiresAt.IsZero() && !at.Before(r.ExpiresAt)
}

func (r Reservation) coversTime(at time.Time) bool {
	return !at.Before(r.StartsAt) && !r.hasExpired(at)
}

// blocksUntilEndOf reports whether r is a drain or freeze that leaves no time to the units
// of o from an instant on.
func (r Reservation) blocksUntilEndOf(o Reservation, from time.Time) bool {
	lasts := r.ExpiresAt.IsZero() || !r.ExpiresAt.Before(o.ExpiresAt)
	return r.Kind != Units && o.Kind == Units && r.coversTime(from) && lasts
}

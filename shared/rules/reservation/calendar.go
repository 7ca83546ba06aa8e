package reservation

import (
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// MaxReservations is the maximum number of reservations of one scope that have not ended. Each new one
// is compared with all of them.
const MaxReservations = 1000

// Calendar holds the reservations and leases of one scope, loaded under its lock.
type Calendar struct {
	Capacity int
	Overbook int // units that may be reserved beyond the capacity; hard reservations never are
	// Reservations are the reservations of the scope that are alive, with the freezes that cover it.
	Reservations []Reservation
	Leases       []Lease

	LockDelay time.Duration // kept free between a lease and a hard reservation
	Longest   time.Duration // a reservation may last; zero: no limit
	Shortest  time.Duration // a lease is worth granting for
	// Paused: the clock is in doubt, so no reservation ends by time (DESIGN 4.2).
	Paused bool
	Doubt  ClockDoubt
}

// Lease is a lease that has not ended, and how long it may run.
type Lease struct {
	ID       string
	Owner    string
	Units    int
	Since    time.Time
	MaxUntil time.Time // zero: without bound
	// Promised is the end of the reservation that became this lease: its units
	// stay reserved until then. Zero: none did.
	Promised time.Time
}

// Reserve returns the reservation, freeze or drain as the calendar accepts it, in
// the state that now gives it. It returns *InvalidError or *ConflictError.
func (c Calendar) Reserve(r Reservation, now time.Time) (Reservation, error) {
	if err := c.checkFields(r, now); err != nil {
		return r, err
	}
	if r.Kind == Units && len(c.aliveExcept(r.ID, now)) >= MaxReservations {
		return r, &InvalidError{"scope", r.On, fmt.Sprintf("a scope with fewer than %d reservations: release some, or wait until they are over", MaxReservations)}
	}
	if err := c.checkNoConflict(r, now); err != nil {
		return r, err
	}
	r.State = Pending
	return c.ToStore(r, now), nil
}

// Renew moves the end of a reservation that is alive to a later time, if the
// calendar would accept it as a new one with that end.
func (c Calendar) Renew(r Reservation, until, now time.Time) (Reservation, error) {
	before := c.InEffect(r, now)
	if !before.State.Alive() {
		return before, &EndedError{Reservation: before}
	}
	if r.ExpiresAt.IsZero() || !until.After(r.ExpiresAt) {
		return before, &InvalidError{fieldEnd, formatTime(until), "later than the present end: it holds " + formatUntil(r.ExpiresAt)}
	}
	r.ExpiresAt = until
	if err := c.checkFields(r, now); err != nil {
		return before, err
	}
	if err := c.checkNoConflict(r, now); err != nil {
		return before, err
	}
	return c.ToStore(r, now), nil
}

func (c Calendar) checkFields(r Reservation, now time.Time) error {
	switch r.Kind {
	case Units:
		if r.Units < 1 || r.Units > c.Capacity {
			return &InvalidError{"units", fmt.Sprint(r.Units), fmt.Sprintf("1 to %d, the capacity", c.Capacity)}
		}
		longest := c.Longest + c.Doubt.Ahead + c.Doubt.Behind // one that starts now spans the doubt too
		if c.Longest > 0 && r.ExpiresAt.Sub(r.StartsAt) > longest {
			allowed := fmt.Sprintf("at most %s after the start, %s: the policy allows no longer reservation", timetext.InDays(c.Longest), formatTime(r.StartsAt))
			return &InvalidError{fieldEnd, formatTime(r.ExpiresAt), allowed}
		}
	case Freeze:
		if _, err := scope.ParsePattern(r.On); err != nil {
			return &InvalidError{"pattern", r.On, "a valid pattern: " + err.Error()}
		}
	case Drain:
		return r.checkDrainFields()
	default:
		return &InvalidError{"kind", string(r.Kind), "units, freeze or drain"}
	}
	if earliest := c.Doubt.Earliest(now); !r.ExpiresAt.After(earliest) {
		return &InvalidError{fieldEnd, formatTime(r.ExpiresAt), "after now, " + formatTime(earliest)}
	}
	if !r.ExpiresAt.After(r.StartsAt) {
		return &InvalidError{fieldEnd, formatTime(r.ExpiresAt), "after the start, " + formatTime(r.StartsAt)}
	}
	if r.ExpiresAt.Year() > lastYear {
		return &InvalidError{fieldEnd, formatTime(r.ExpiresAt), fmt.Sprintf("no later than the year %d", lastYear)}
	}
	return nil
}

// lastYear is the last year that a timestamp in JSON can have. A response could not name a
// reservation that ends later.
const lastYear = 9999

func (r Reservation) checkDrainFields() error {
	switch r.Cause {
	case Maintenance, Unhealthy, Retired, OtherCause:
	default:
		return &InvalidError{"cause", string(r.Cause), "maintenance, unhealthy, retired or other"}
	}
	if !r.ExpiresAt.IsZero() {
		return &InvalidError{fieldEnd, formatTime(r.ExpiresAt), "empty: a drain holds until it is lifted"}
	}
	return nil
}

// checkNoConflict fails if there is an instant of r, from now on, without room for it.
func (c Calendar) checkNoConflict(r Reservation, now time.Time) error {
	if r.Kind == Freeze {
		return nil // any number of operators may close a scope
	}
	from := r.StartsAt
	if earliest := c.Doubt.Earliest(now); from.Before(earliest) {
		from = earliest
	}
	for _, p := range c.aliveExcept(r.ID, now) {
		if p.blocksUntilEndOf(r, from) || r.Kind == Drain && p.Kind == Drain {
			return &ConflictError{At: from, With: []Taker{p.toTaker()}}
		}
	}
	if r.Kind == Drain {
		return nil
	}
	for _, at := range c.peakUsageTimes(r, from) {
		use := c.usageAt(at, now, r)
		if use.total+r.Units > c.Capacity+c.Overbook || r.Hard && use.firm+r.Units > c.Capacity {
			return &ConflictError{At: at, With: use.takers}
		}
	}
	return nil
}

// peakUsageTimes returns the instants at which the use of the calendar can peak within
// r: its own start, and each start of another inside it.
func (c Calendar) peakUsageTimes(r Reservation, from time.Time) []time.Time {
	out := []time.Time{from}
	for _, p := range c.Reservations {
		if p.StartsAt.After(from) && r.coversTime(p.StartsAt) {
			out = append(out, p.StartsAt)
		}
	}
	return out
}

// usage is what is taken at one instant.
type usage struct {
	total  int // everything that counts against a new reservation
	firm   int // what no soft reservation gives way for: hard ones, and leases that may still run
	takers []Taker
}

// usageAt returns what counts against r at an instant. For a soft r only reservations count: leases
// without a limit may have ended by then. For a hard r every lease counts that may still run.
func (c Calendar) usageAt(at, now time.Time, r Reservation) usage {
	var u usage
	for _, p := range c.aliveExcept(r.ID, now) {
		if p.Kind != Units || !p.coversTime(at) {
			continue
		}
		u.total, u.takers = u.total+p.Units, append(u.takers, p.toTaker())
		if p.Hard {
			u.firm += p.Units
		}
	}
	for _, l := range c.Leases {
		reaches := l.mayRunPast(at.Add(-c.LockDelay))
		if !reaches || !r.Hard && !l.Promised.After(at) {
			continue
		}
		u.total += l.Units
		u.firm += l.Units
		u.takers = append(u.takers, l.toTaker())
	}
	return u
}

func (c Calendar) aliveExcept(id string, now time.Time) []Reservation {
	var out []Reservation
	for _, p := range c.Reservations {
		p = c.InEffect(p, now)
		if p.ID != id && p.State.Alive() {
			out = append(out, p)
		}
	}
	return out
}

func (l Lease) mayRunPast(at time.Time) bool { return l.MaxUntil.IsZero() || l.MaxUntil.After(at) }

func (l Lease) toTaker() Taker {
	return Taker{Kind: "lease", ID: l.ID, Owner: l.Owner, Units: l.Units, From: l.Since, Until: l.MaxUntil}
}

func (r Reservation) toTaker() Taker {
	return Taker{Kind: string(r.Kind), ID: r.ID, Owner: r.Owner, Units: r.Units, From: r.StartsAt, Until: r.ExpiresAt, Why: r.Why}
}

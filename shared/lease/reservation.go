package lease

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/auditaction"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

const (
	ScopeFrozen         Reason = "frozen"   // nobody new until a time; Answer.Reservation says who, until when and why
	ScopeDrained        Reason = "drained"  // nobody new until it is lifted
	ScopeReserved       Reason = "reserved" // reserved for another owner, now or soon
	ReservationConflict Reason = "reservation-conflict"
	ReservationEnded    Reason = "reservation-ended"
	ReservationNotDue   Reason = "reservation-not-due"
)

// ReserveRequest asks for a reservation, a freeze or a drain. A start that is zero or in the past means
// now. If For is set, it is the duration from the start that was asked for, and replaces ExpiresAt.
type ReserveRequest struct {
	reservation.Reservation
	For   time.Duration
	Actor string
}

// Calendar returns the reservations and leases of the scope.
func (f Facts) Calendar(p Policy, c Case) reservation.Calendar {
	isPaused := !f.Pause.ClockTrusted && !f.isExpiryPauseOver(f.MaxTTL, f.scopeLockDelay(p))
	cal := reservation.Calendar{
		Capacity:     p.Slots(),
		Overbook:     p.Overbook,
		Reservations: c.Reservations,
		LockDelay:    f.scopeLockDelay(p),
		Longest:      p.MaxReservation,
		Shortest:     p.MinTTL,
		Paused:       isPaused,
		Doubt:        f.Doubt,
	}
	for _, l := range c.Leases {
		held := reservation.Lease{
			ID:       l.ID,
			Owner:    l.Holder.String(),
			Units:    l.Units(),
			Since:    l.AcquiredAt,
			MaxUntil: l.mayRunUntil(),
		}
		for _, r := range c.Reservations {
			if r.Lease == l.ID {
				held.Promised = r.ExpiresAt
			}
		}
		cal.Leases = append(cal.Leases, held)
	}
	if c.IsShort() {
		for until, units := range c.hidden.unitsUntil {
			cal.Leases = append(cal.Leases, reservation.Lease{Units: units, MaxUntil: until})
		}
	}
	return cal
}

// mayRunUntil returns the zero time for a lease without a limit.
func (l *Lease) mayRunUntil() time.Time {
	if l.IsEnding() {
		return l.DrainUntil
	}
	return l.MaxUntil
}

// InEffect returns a reservation, freeze or drain in the state that counts for a decision.
func (f Facts) InEffect(r reservation.Reservation) reservation.Reservation {
	return f.Calendar(Policy{}, Case{}).InEffect(r, f.Stamp())
}

// IsInForce reports whether a reservation, freeze or drain may have started, and may not have ended.
func (f Facts) IsInForce(r reservation.Reservation) bool {
	return f.InEffect(r).State == reservation.Active
}

// ToStore returns a reservation, freeze or drain in the state that it has certainly reached.
func (f Facts) ToStore(r reservation.Reservation) reservation.Reservation {
	return f.Calendar(Policy{}, Case{}).ToStore(r, f.Stamp())
}

// Reserve reserves units of the scope, or closes it to new leases. A freeze belongs to no
// single scope, and its case is empty.
func Reserve(f Facts, p Policy, c Case, r ReserveRequest) (Change, Answer) {
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	want := r.Reservation
	refused, note := f.checkReservationDomains(want)
	if refused != nil {
		return ch, *refused
	}
	want.Hard = want.Kind == reservation.Units && p.HardReservations
	countsFrom := want.StartsAt
	if want.StartsAt.IsZero() { // whichever clock is right, it starts now and lasts for its whole duration
		countsFrom = f.Doubt.Latest(f.Stamp())
	}
	if r.For > 0 {
		want.ExpiresAt = countsFrom.Add(r.For)
	}
	if want.StartsAt.Before(f.Earliest()) { // or the record would cover leases that were granted before it existed
		want.StartsAt = f.Earliest()
	}
	if want.Kind == reservation.Units && p.Slots() == 0 {
		detail := fmt.Sprintf("requirement %q: such a scope is never held, so it cannot be reserved", p.Requirement)
		return ch, newRejection(InvalidRequest, detail)
	}
	got, err := f.Calendar(p, c).Reserve(want, f.Stamp())
	if err != nil {
		return ch, explainRepeatedDrain(want, reservationErrorToAnswer(f, err))
	}
	ch, a := f.recordReservation(ch, c, got, r.Actor, auditaction.ReservationMade(got.Kind), got.String())
	a.Detail = note
	return ch, a
}

// FindEarlierDrain returns the drain for which a reservation or another drain was rejected.
func (a Answer) FindEarlierDrain() (reservation.Taker, bool) {
	for _, taker := range a.Taken {
		if taker.Kind == string(reservation.Drain) {
			return taker, true
		}
	}
	return reservation.Taker{}, false
}

// explainRepeatedDrain returns the rejection of want. If want repeats a drain, the detail names the first one.
func explainRepeatedDrain(want reservation.Reservation, rejection Answer) Answer {
	earlier, isDrained := rejection.FindEarlierDrain()
	if isDrained && want.Kind == reservation.Drain {
		rejection.Detail = fmt.Sprintf("nothing was changed: it was drained already by %s on %s (%s). To change the reason, undrain it first",
			earlier.Owner, timetext.Format(earlier.From.UTC()), earlier.Why)
	}
	return rejection
}

// ReservationRequest changes a reservation, freeze or drain that its caller has read.
type ReservationRequest struct {
	Seen  reservation.Reservation
	Until time.Time     // its new end
	For   time.Duration // instead of Until: so much later than before
	Actor string
	Why   string
}

// Prolong moves the end of a reservation or freeze.
func Prolong(f Facts, p Policy, c Case, r ReservationRequest) (Change, Answer) {
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	before, err := c.currentReservation(r.Seen)
	if err != nil {
		return ch, reservationErrorToAnswer(f, err)
	}
	refused, note := f.checkReservationDomains(before)
	if refused != nil {
		return ch, *refused
	}
	until := r.Until
	if r.For > 0 {
		until = before.ExpiresAt.Add(r.For)
	}
	got, err := f.Calendar(p, c).Renew(before, until, f.Stamp())
	if err != nil {
		return ch, reservationErrorToAnswer(f, err)
	}
	ch, a := f.recordReservation(ch, c, got, r.Actor, auditaction.ReservationProlonged(got.Kind), got.String())
	a.Detail = note
	return ch, a
}

// Unreserve releases a reservation, or lifts a freeze or drain. A retry
// answers AlreadyEnded.
func Unreserve(f Facts, p Policy, c Case, r ReservationRequest) (Change, Answer) {
	ch := f.Settle(p, c)
	c = c.Apply(ch)
	before, err := c.currentReservation(r.Seen)
	if err != nil {
		return ch, reservationErrorToAnswer(f, err)
	}
	if refused := f.checkMayEndTouch(p, c, before); refused != nil {
		return ch, *refused
	}
	got, err := before.Release(r.Actor, r.Why, f.Calendar(p, c).TimeFor(before, f.Stamp()))
	if err != nil {
		return ch, reservationErrorToAnswer(f, err)
	}
	ch, a := f.recordReservation(ch, c, got, r.Actor, auditaction.ReservationReleased(got.Kind), r.Why)
	a.Detail = f.liftedLocallyNote(got)
	return ch, a
}

func (f Facts) recordReservation(ch Change, c Case, r reservation.Reservation, actor, action, why string) (Change, Answer) {
	line := Audit{At: f.Stamp(), Actor: actor, Action: action, Scope: r.On, Epoch: c.Scope.Epoch, Reason: why}
	ch = ch.merge(Change{Reservations: []reservation.Reservation{r}, Audit: []Audit{line}})
	return ch, Answer{Code: Done, Epoch: c.Scope.Epoch, Reservation: &r}
}

// currentReservation returns the present state of a reservation that the caller has seen. One that has
// ended is not part of the case.
func (c Case) currentReservation(seen reservation.Reservation) (reservation.Reservation, error) {
	for _, r := range c.Reservations {
		if r.ID == seen.ID {
			return r, nil
		}
	}
	if seen.State.Alive() {
		return seen, fmt.Errorf("reservation %s has just ended", seen.ID)
	}
	return seen, &reservation.EndedError{Reservation: seen}
}

func reservationErrorToAnswer(f Facts, err error) Answer {
	a := newRejection(InvalidRequest, err.Error()) // *reservation.InvalidError says which field
	var conflict *reservation.ConflictError
	var ended *reservation.EndedError
	var early *reservation.NotDueError
	switch {
	case errors.As(err, &conflict):
		a.Reason = ReservationConflict
		a.Taken = conflict.With
	case errors.As(err, &ended):
		a.Code = AlreadyEnded
		a.Reason = ReservationEnded
		a.Reservation = &ended.Reservation
	case errors.As(err, &early):
		a.Reason = ReservationNotDue
		a.Reservation = &early.Reservation
		a.RetryAfter = early.Reservation.StartsAt.Sub(f.Now)
	}
	return a
}

// freezeRecheckInterval is the longest time until a queue behind a lifted freeze is served. The
// process that lifts a freeze may die before it has marked all queues as due.
const freezeRecheckInterval = time.Minute

// doubtRecheckInterval is the longest time until reservations are checked again while the clock is in
// doubt. The doubt can end without a step of the store's clock.
const doubtRecheckInterval = time.Minute

// NextReservationChange returns when the reservations of the scope next change by time alone, or when
// its waiters must be checked against them again. It returns the zero time if neither will happen.
func (f Facts) NextReservationChange(p Policy, c Case) time.Time {
	hasWaiters := c.Scope.Queued > 0
	isFreezeAlive := func(r reservation.Reservation) bool { return r.Kind == reservation.Freeze && r.State.Alive() }
	waitsBehindFreeze := hasWaiters && slices.ContainsFunc(c.Reservations, isFreezeAlive)
	// A freeze matters to this scope only while somebody waits for it.
	c.Reservations = filter(c.Reservations, func(r reservation.Reservation) bool { return hasWaiters || r.Kind != reservation.Freeze })
	cal := f.Calendar(p, c)
	next := cal.Next(f.Now)
	sooner := func(at time.Time) {
		if next.IsZero() || at.Before(next) {
			next = at
		}
	}
	if waitsBehindFreeze {
		sooner(f.Now.Add(freezeRecheckInterval))
	}
	if f.Doubt.Exists() && len(c.Reservations) > 0 {
		sooner(f.Now.Add(doubtRecheckInterval))
	}
	if cal.Paused && len(c.Reservations) > 0 {
		sooner(f.Now.Add(f.expiryPauseLeft(f.MaxTTL, f.scopeLockDelay(p))))
	}
	return next
}

// restoreConsumedReservation returns the reservation that l has consumed, made valid again.
func (f Facts) restoreConsumedReservation(c Case, l Lease) []reservation.Reservation {
	for _, r := range c.Reservations {
		if r.Lease == l.ID {
			return []reservation.Reservation{r.Return(l.ID, f.Earliest())}
		}
	}
	return nil
}

// SettleFreeze records the start or expiry of a freeze, which is the only reservation of the case.
func SettleFreeze(f Facts, c Case) (Change, Answer) {
	return Change{Reservations: f.Calendar(Policy{}, c).Settle("", f.Stamp())}, Answer{Code: Done}
}

// settleReservations records which reservations of the scope have started or expired. It leaves out
// freezes, which belong to no single scope.
func (f Facts) settleReservations(p Policy, c Case) []reservation.Reservation {
	if len(c.Reservations) == 0 {
		return nil
	}
	closed := ""
	if c.Scope.State != Open {
		closed = string(c.Scope.State) + ": " + c.Scope.Reason
	}
	changed := f.Calendar(p, c).Settle(closed, f.Stamp())
	return filter(changed, func(r reservation.Reservation) bool { return r.Kind != reservation.Freeze })
}

// checkReservations refuses work while the scope is frozen, drained, or reserved for another owner.
// It refuses no request to reconcile or to clean.
func (f Facts) checkReservations(p Policy, c Case, r AcquireRequest) *Answer {
	hasNothingToCheck := len(c.Reservations) == 0 && r.Reservation == ""
	if r.Purpose != Work || hasNothingToCheck {
		return nil
	}
	if r.Reservation != "" {
		_, err := f.consumeReservation(p, c, r) // only a trial: the grant consumes it
		if err != nil {
			a := reservationErrorToAnswer(f, err)
			a.Code = Rejected
			a.Epoch = c.Scope.Epoch
			return &a
		}
	}
	by := f.roomForRequest(p, c, r).Closed
	if by == nil {
		return nil
	}
	reasons := map[reservation.Kind]Reason{
		reservation.Units:  ScopeReserved,
		reservation.Freeze: ScopeFrozen,
		reservation.Drain:  ScopeDrained,
	}
	why := reasons[by.Kind]
	detail := strings.TrimPrefix(by.String(), string(why)+" ") // the reason is a field of its own
	a := Answer{Code: Rejected, Reason: why, Detail: detail, Reservation: by, Epoch: c.Scope.Epoch}
	if !by.ExpiresAt.IsZero() {
		a.RetryAfter = max(by.ExpiresAt.Sub(f.Now), 0)
	}
	return &a
}

// preferDrainOrFreeze replaces the refusal of a scope that waits for its reset hook, if it is drained or frozen
// too. The reset would not get the request its scope, and a drain stops the retries of one that has failed.
func (f Facts) preferDrainOrFreeze(p Policy, c Case, r AcquireRequest, closed *Answer) *Answer {
	isLeftToHook := closed.Reason == ScopeBlocked && (p.ResetHook != NoResetHook || p.ResetsFreeScope)
	if !isLeftToHook || f.EffectiveRecord(p, c.Scope).Forgotten {
		return closed
	}
	refused := f.checkReservations(p, c, r)
	if refused != nil && (refused.Reason == ScopeDrained || refused.Reason == ScopeFrozen) {
		return refused
	}
	return closed
}

// roomForRequest returns what the reservations leave to the request. One that overrides freezes
// ignores them.
func (f Facts) roomForRequest(p Policy, c Case, r AcquireRequest) reservation.Room {
	if r.Override != "" {
		c.Reservations = filter(c.Reservations, func(other reservation.Reservation) bool { return other.Kind != reservation.Freeze })
	}
	if r.isShared() { // a calendar that the leases fill names no reservation, and leaves the refusal to them
		c.Leases = filter(c.Leases, Lease.hasOrdinarySlot)
		if c.hidden.areShared() {
			c.hidden = nil
		}
	}
	return f.Calendar(p, c).Room(r.unitsNeeded(p), r.Reservation, f.Stamp())
}

// consumeReservation returns the reservation that r names as consumed by the lease of r. It fails if
// the time of the reservation has not come. It does not change c.
func (f Facts) consumeReservation(p Policy, c Case, r AcquireRequest) (reservation.Reservation, error) {
	for _, own := range c.Reservations {
		if own.ID == r.Reservation {
			return own.Consume(r.LeaseID, f.Calendar(p, c).TimeFor(own, f.Stamp()))
		}
	}
	return reservation.Reservation{}, &reservation.InvalidError{
		Field:   "reservation",
		Value:   r.Reservation,
		Allowed: "a reservation of " + c.Scope.Scope.String() + " that has not ended",
	}
}

// describePassedLimit says for users which limit of a lease has passed.
func (f Facts) describePassedLimit(p Policy, c Case, l Lease) string {
	for _, r := range c.Reservations {
		if r.Hard && r.StartsAt.Add(-f.scopeLockDelay(p)).Equal(l.MaxUntil) {
			return "it had to end: the scope is " + r.String()
		}
	}
	return "it was held for longer than the policy allows"
}

// applyReservationsToLease limits a new lease by the reservations that follow it. The change
// consumes its own reservation, and audits each freeze that it overrides.
func (f Facts) applyReservationsToLease(p Policy, c Case, r AcquireRequest, l Lease) (Lease, Change, *reservation.Reservation) {
	var ch Change
	if l.Purpose != Work || len(c.Reservations) == 0 {
		return l, ch, nil
	}
	used, err := f.consumeReservation(p, c, r)
	if r.Reservation != "" && err == nil {
		ch.Reservations = []reservation.Reservation{used}
	}
	for _, freeze := range c.Reservations {
		if r.Override != "" && freeze.Kind == reservation.Freeze && f.IsInForce(freeze) {
			actor := string(l.Holder.Kind) + ":" + l.Holder.ID
			reason := joinDetail(r.Override, freeze.String())
			ch.Audit = append(ch.Audit, f.newAuditLine(actor, auditaction.FreezeOverridden, l, reason))
		}
	}
	room := f.roomForRequest(p, c, r)
	endsEarlier := !l.MaxUntil.IsZero() && l.MaxUntil.Before(room.Until)
	if room.Because == nil || endsEarlier {
		return l, ch, nil
	}
	l.MaxUntil = room.Until
	return l, ch, room.Because
}

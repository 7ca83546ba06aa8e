package reservation_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// Promise: A reservation is kept for its owner, and no moment is reserved twice. A hard reservation never shortens an
// existing lease.
// Limit: A soft reservation can meet a lease that still runs.
func TestNoInstantIsOverbooked(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := reservation.Calendar{Capacity: rapid.IntRange(1, 4).Draw(t, "capacity"), Overbook: rapid.IntRange(0, 1).Draw(t, "overbook")}
		for i := range rapid.IntRange(1, 40).Draw(t, "asks") {
			from := rapid.IntRange(0, 20).Draw(t, "from")
			r := softReservation(fmt.Sprint(i), rapid.IntRange(1, c.Capacity).Draw(t, "units"), from, from+rapid.IntRange(1, 8).Draw(t, "hours"))
			r.Hard = rapid.Bool().Draw(t, "hard")
			got, err := c.Reserve(r, at(-1))
			room := true
			for h := from; at(h).Before(r.ExpiresAt); h++ {
				all, firm := reservedAt(append(slices.Clone(c.Reservations), r), at(h))
				room = room && all <= c.Capacity+c.Overbook && firm <= c.Capacity
			}
			if (err == nil) != room {
				t.Fatalf("room is %v, answer %v", room, err)
			}
			if err == nil {
				c.Reservations = append(c.Reservations, got)
			}
		}
	})
}

func reservedAt(reservations []reservation.Reservation, at time.Time) (all, hard int) {
	for _, p := range reservations {
		if at.Before(p.StartsAt) || !at.Before(p.ExpiresAt) {
			continue
		}
		all += p.Units
		if p.Hard {
			hard += p.Units
		}
	}
	return all, hard
}

// walk is a scope whose holders stay as long as they may.
type walk struct {
	reservation.Calendar
	now   time.Time
	count int
}

// TestEveryHardPromiseIsKept: whatever was granted, reserved, renewed and
// consumed before, the owner of a hard reservation gets its units at its start,
// and no lease had to go earlier than it was told.
func TestEveryHardPromiseIsKept(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		w := &walk{
			now:       at(0),
			Capacity:  rapid.IntRange(1, 3).Draw(t, "capacity"),
			Overbook:  rapid.IntRange(0, 1).Draw(t, "overbook"),
			LockDelay: time.Minute,
		}
		for range rapid.IntRange(1, 60).Draw(t, "steps") {
			w.count++
			switch rapid.IntRange(0, 5).Draw(t, "step") {
			case 0, 1:
				w.reserve(t)
			case 2:
				w.grant(t, rapid.IntRange(1, w.Capacity).Draw(t, "units"), "")
			case 3:
				w.renew(t)
			case 4:
				w.release(t)
			case 5:
				w.anHourPasses(t)
			}
		}
	})
}

func (w *walk) reserve(t *rapid.T) {
	from := int(w.now.Sub(start)/time.Hour) + rapid.IntRange(0, 6).Draw(t, "in")
	r := softReservation(fmt.Sprint(w.count), rapid.IntRange(1, w.Capacity).Draw(t, "units"), from, from+rapid.IntRange(1, 5).Draw(t, "hours"))
	r.Hard = rapid.Bool().Draw(t, "hard")
	if got, err := w.Reserve(r, w.now); err == nil {
		w.Reservations = append(w.Reservations, got)
		w.ownerComes(t, got)
	}
}

// ownerComes checks that a hard reservation whose time has come is kept at once.
func (w *walk) ownerComes(t *rapid.T, p reservation.Reservation) {
	if !p.StartsAt.Equal(w.now) || p.State != reservation.Active || !rapid.Bool().Draw(t, "comes") {
		return
	}
	w.count++
	if !w.grant(t, p.Units, p.ID) && p.Hard {
		t.Fatalf("%s: nothing for %+v beside %+v", w.now, p, w.Calendar)
	}
}

func (w *walk) renew(t *rapid.T) {
	if len(w.Reservations) == 0 {
		return
	}
	i := rapid.IntRange(0, len(w.Reservations)-1).Draw(t, "which")
	if got, err := w.Renew(w.Reservations[i], w.Reservations[i].ExpiresAt.Add(time.Hour), w.now); err == nil {
		w.Reservations[i] = got
	}
}

func (w *walk) release(t *rapid.T) {
	if len(w.Leases) > 0 {
		i := rapid.IntRange(0, len(w.Leases)-1).Draw(t, "which")
		w.Leases = slices.Delete(w.Leases, i, i+1)
	}
}

// grant gives a lease if there is room, as the authority would.
func (w *walk) grant(t *rapid.T, units int, consuming string) bool {
	held := units
	for _, l := range w.Leases {
		held += l.Units
	}
	room := w.Room(units, consuming, w.now)
	if held > w.Capacity || room.Closed != nil {
		return false
	}
	l := reservation.Lease{ID: fmt.Sprint("l", w.count), Units: units, Since: w.now, MaxUntil: room.Until}
	for i, p := range w.Reservations {
		if p.ID == consuming {
			used, err := p.Consume(l.ID, w.now)
			if err != nil {
				t.Fatal(err)
			}
			w.Reservations[i], l.Promised = used, p.ExpiresAt
		}
	}
	w.Leases = append(w.Leases, l)
	return true
}

// anHourPasses ends the leases whose bound has come, and lets the owners of what
// has started come at once, hard or soft.
func (w *walk) anHourPasses(t *rapid.T) {
	w.now = w.now.Add(time.Hour)
	w.Leases = slices.DeleteFunc(w.Leases, func(l reservation.Lease) bool {
		return !l.MaxUntil.IsZero() && !l.MaxUntil.Add(w.LockDelay).After(w.now)
	})
	for _, p := range w.Settle("", w.now) {
		i := slices.IndexFunc(w.Reservations, func(o reservation.Reservation) bool { return o.ID == p.ID })
		w.Reservations[i] = p
	}
	for _, p := range slices.Clone(w.Reservations) {
		w.ownerComes(t, p)
	}
}

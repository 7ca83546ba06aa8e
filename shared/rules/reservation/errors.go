package reservation

import (
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

// InvalidError is the refusal of a reservation that no calendar can hold. Field is the name in the API.
type InvalidError struct{ Field, Value, Allowed string }

// Error names the end in plain words, because the same text reaches forms, commands and the API.
func (e *InvalidError) Error() string {
	if e.Field == fieldEnd {
		return fmt.Sprintf("the end, %s, must be %s", e.Value, e.Allowed)
	}
	return fmt.Sprintf("%s %.200q: must be %s", e.Field, e.Value, e.Allowed)
}

const fieldEnd = "expires_at"

// ConflictError is the refusal of a reservation for which there is no room.
type ConflictError struct {
	At   time.Time // the first instant without room
	With []Taker   // what is there then
}

// Taker is what conflicts with a reservation: another one, or a lease.
type Taker struct {
	Kind  string    `json:"kind"` // lease, units, freeze or drain
	ID    string    `json:"id"`
	Owner string    `json:"owner"`
	Units int       `json:"units,omitempty"`
	From  time.Time `json:"from"`
	Until time.Time `json:"until"` // zero: without bound
	Why   string    `json:"why,omitempty"`
}

func (e *ConflictError) Error() string {
	with := make([]string, len(e.With))
	for i, t := range e.With {
		with[i] = t.String()
	}
	return fmt.Sprintf("there is no room at %s, because of %s", formatTime(e.At), strings.Join(with, "; "))
}

// String names the owner and the time.
func (t Taker) String() string {
	what := map[string]string{string(Units): "reservation"}[t.Kind]
	if what == "" {
		what = t.Kind
	}
	text := fmt.Sprintf("%s %s of %s from %s ", what, t.ID, t.Owner, formatTime(t.From)) + formatUntil(t.Until)
	if t.Why != "" {
		text += " (" + t.Why + ")"
	}
	return text
}

// EndedError is the refusal to change a reservation that is no longer alive.
type EndedError struct{ Reservation Reservation }

func (e *EndedError) Error() string {
	r := e.Reservation
	text := fmt.Sprintf("reservation %s of %s ended at %s (%s)", r.ID, r.Owner, formatTime(r.EndedAt), r.State)
	if r.Kind != Units {
		text = fmt.Sprintf("the %s of %s ended at %s (%s)", r.Kind, r.On, formatTime(r.EndedAt), r.State)
	}
	if r.EndedBy != "" {
		text += ": " + r.EndedBy + " has ended it"
	}
	if r.Lease != "" {
		text += ": it became lease " + r.Lease
	}
	return text
}

// NotDueError is the refusal to consume a reservation before its time.
type NotDueError struct{ Reservation Reservation }

func (e *NotDueError) Error() string {
	return fmt.Sprintf("reservation %s of %s starts at %s", e.Reservation.ID, e.Reservation.Owner, formatTime(e.Reservation.StartsAt))
}

// String returns the kind, the owner, the end and the reason of the reservation, for a
// caller that is refused because of it. A freeze or drain has its start only while it is planned.
func (r Reservation) String() string {
	done := map[Kind]string{Units: "reserved for", Freeze: "frozen by", Drain: "drained by"}[r.Kind]
	text := fmt.Sprintf("%s %s ", done, r.Owner)
	if r.Kind == Units || r.State == Pending {
		text += "from " + formatTime(r.StartsAt) + " "
	}
	text += formatUntil(r.ExpiresAt)
	if r.Except != "" {
		text += ", except in " + strings.Join(r.Exceptions(), " and ")
	}
	switch {
	case r.Cause != "" && r.Why != "":
		text += fmt.Sprintf(": %s, %s", r.Cause, r.Why)
	case r.Cause != "" || r.Why != "":
		text += ": " + string(r.Cause) + r.Why
	}
	return text
}

func formatUntil(until time.Time) string {
	if until.IsZero() {
		return "without an end"
	}
	return "until " + formatTime(until)
}

func formatTime(t time.Time) string { return timetext.Format(t.UTC()) }

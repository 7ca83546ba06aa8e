package dashboard

import (
	"cmp"
	"errors"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/picture"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/text/timetext"
)

const (
	week             = 7 * 24 * time.Hour
	lastWeek         = 520 // that the calendar shows
	reservationsPath = "/reservations"
	shownRisk        = 5
)

type reservationsData struct {
	Rows    []reservation.Reservation
	Pager   pager
	Week    int // from this one
	Window  picture.Window
	Freezes []reservation.Reservation // those in force
	AtRisk  []reservation.Reservation // of units of a scope that is closed
	Stored  *reservation.Reservation  // the one that the address names, as the result of a form
}

func (d *Dashboard) showReservationsPage(r *request) (view, error) {
	b := r.Board
	data := reservationsData{}
	data.Week, _ = strconv.Atoi(r.Value("week")) // anything else is this week
	data.Week = min(max(data.Week, 0), lastWeek)
	from := b.Now.UTC().Truncate(24 * time.Hour).Add(time.Duration(data.Week) * week)
	data.Window = picture.Window{From: from, To: from.Add(week), Now: b.Now}
	data.Rows, data.Pager = r.paginateRows(filterRows(b.Reservations, func(p reservation.Reservation) bool { return p.ExpiresAt.IsZero() || p.ExpiresAt.After(from) }))
	for _, p := range b.Reservations {
		if p.Kind == reservation.Freeze && p.State == reservation.Active {
			data.Freezes = append(data.Freezes, p)
		}
		if p.Kind == reservation.Units && r.BoardScope(p.On).Closure != nil && len(data.AtRisk) < shownRisk {
			data.AtRisk = append(data.AtRisk, p)
		}
	}
	if id := r.Value("id"); id != "" {
		stored, err := d.Operator.FindReservation(r.Context(), r.User, id)
		if err != nil {
			return view{}, err
		}
		data.Stored = &stored
	}
	return view{Template: "reservations", Nav: "reservations", Shape: fixedShape, Data: data}, nil
}

// FrozenPatterns returns what the freezes in force are on, each pattern once.
func (d reservationsData) FrozenPatterns() []string {
	var patterns []string
	for _, p := range d.Freezes {
		patterns = append(patterns, p.On)
	}
	slices.Sort(patterns)
	return slices.Compact(patterns)
}

// Lane draws the time of a reservation.
func (d reservationsData) Lane(p reservation.Reservation) template.HTML {
	c := d.Window.Lane(34)
	until := cmp.Or(p.ExpiresAt, d.Window.To)
	class := "shutbar"
	if p.Kind == reservation.Units {
		class = "held"
	}
	if d.Window.Shows(p.StartsAt, until) {
		c.Bar(class, d.Window.X(p.StartsAt), d.Window.X(until), p.Why)
	}
	return c.HTML()
}

// MayReserve reports whether the user may reserve any scope.
func (r *request) MayReserve() bool { return operator.MayReserveAnywhere(r.User) }

// LacksToReserve returns nil if the user may make or end the reservation, freeze or drain.
func (r *request) LacksToReserve(p reservation.Reservation) *missingRole {
	if operator.MayReserve(r.User, p) {
		return nil
	}
	return r.Lacks(access.ManageReservation, p.On)
}

// showReservationResult leads to the stored reservation, unless the response warns of other sites or of delegations.
func (r *request) showReservationResult(a lease.Answer, replayed bool, err error) (view, error) {
	a.Detail = withOwnerDisplayNames(a.Detail)
	err = errorIfRejected(a, replayed, err)
	showsFirstResult := errors.Is(err, errSentBefore) && a.Reservation != nil && a.Reservation.State.Alive()
	if err != nil && !showsFirstResult {
		return view{}, err
	}
	stored := operator.ViewOf(r.User).Reservation(*a.Reservation)
	switch {
	case showsFirstResult: // after a double click, the browser shows only this response
		return messageView(http.StatusOK, "This form was sent before.", "nothing more was changed. Its first result: "+describeStoredPeriod(stored)), nil
	case a.Code == lease.AlreadyEnded:
		return messageView(http.StatusConflict, "Nothing was changed.", describeEarlierEnd(stored)), nil
	case a.Detail != "" && stored.State.Alive():
		return messageView(http.StatusOK, "Done, with a warning", r.Hide(a.Detail)+". "+describeStoredPeriod(stored)), nil
	case a.Detail != "":
		return messageView(http.StatusOK, "The "+reservationNoun(stored)+" of "+stored.On+" has ended.", r.Hide(a.Detail)), nil
	}
	return view{Redirect: pageURL(reservationsPath, "id", stored.ID)}, nil
}

func describeEarlierEnd(p reservation.Reservation) string {
	text := fmt.Sprintf("the %s of %s ended on %s", reservationNoun(p), p.On, timetext.FormatWithWeekday(p.EndedAt.UTC()))
	switch {
	case p.State == reservation.Consumed:
		text += ", when a job used it"
	case p.EndedBy != "" && p.EndDetail != "":
		text += fmt.Sprintf(". %s decided that: \"%s\"", actorDisplayName(p.EndedBy), p.EndDetail)
	case p.EndedBy != "":
		text += fmt.Sprintf(". %s decided that", actorDisplayName(p.EndedBy))
	}
	return text + ". Your reason was not recorded"
}

func describeStoredPeriod(p reservation.Reservation) string {
	text := fmt.Sprintf("The %s of %s lasts from %s until ", reservationNoun(p), p.On, timetext.FormatWithWeekday(p.StartsAt.UTC()))
	if p.ExpiresAt.IsZero() {
		return text + "it is lifted"
	}
	text += timetext.FormatWithWeekday(p.ExpiresAt.UTC())
	if p.Kind == reservation.Units {
		text += ". A job uses it with --reservation " + p.ID + " on its command line"
	}
	return text
}

func reservationNoun(p reservation.Reservation) string {
	if p.Kind == reservation.Units {
		return "reservation"
	}
	return string(p.Kind)
}

type liftData struct {
	reservation.Reservation
	Preview *operator.Preview
}

func (d *Dashboard) showReleaseReservationForm(r *request) (view, error) {
	found, err := d.Operator.FindReservation(r.Context(), r.User, r.Value("id"))
	if err != nil {
		return view{}, err
	}
	if !found.State.Alive() && r.Method == http.MethodGet {
		return view{Redirect: pageURL(reservationsPath, "id", found.ID)}, nil
	}
	data := liftData{Reservation: found}
	forecast, err := d.Operator.PreviewReleaseReservation(r.Context(), r.User, data.ID)
	forecast.Kept = nil // those of a freeze are incomplete, and no lease ends
	data.Preview, err = r.toPreview(forecast, err)
	return view{Template: "lift", Nav: "reservations", Data: data}, err
}

func (d *Dashboard) submitReleaseReservation(r *request) (view, error) {
	return r.showReservationResult(d.Operator.ReleaseReservation(r.Context(), r.User, r.Value("command"), r.Value("id"), r.Value("reason")))
}

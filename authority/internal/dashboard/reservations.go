package dashboard

import (
	"cmp"
	"fmt"
	"html/template"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/picture"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/moment"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/typed"
)

const (
	week             = 7 * 24 * time.Hour
	lastWeek         = 520 // that the calendar shows
	reservationsPath = "/reservations"
	shownRisk        = 5
)

type reservationsData struct {
	Rows   []reservation.Reservation
	Pager  pager
	Week   int // from this one
	Window picture.Window
	Freeze *reservation.Reservation  // the first one that is active
	AtRisk []reservation.Reservation // of units of a scope that is closed
}

func (d *Dashboard) showReservationsPage(r *request) (view, error) {
	b := r.Board
	data := reservationsData{}
	data.Week, _ = strconv.Atoi(r.Value("week")) // anything else is this week
	data.Week = min(max(data.Week, 0), lastWeek)
	from := b.Now.UTC().Truncate(24 * time.Hour).Add(time.Duration(data.Week) * week)
	data.Window = picture.Window{From: from, To: from.Add(week), Now: b.Now}
	data.Rows, data.Pager = paginateRows(r, filterRows(b.Reservations, func(p reservation.Reservation) bool { return p.ExpiresAt.IsZero() || p.ExpiresAt.After(from) }))
	for i, p := range b.Reservations {
		if p.Kind == reservation.Freeze && p.State == reservation.Active && data.Freeze == nil {
			data.Freeze = &b.Reservations[i]
		}
		if p.Kind == reservation.Units && r.BoardScope(p.On).Closure != nil && len(data.AtRisk) < shownRisk {
			data.AtRisk = append(data.AtRisk, p)
		}
	}
	return view{Template: "reservations", Nav: "reservations", Shape: fixedShape, Data: data}, nil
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

// freezeData is what a freeze would hit. It is empty until a valid pattern is given.
type freezeData struct {
	Pattern  string
	Matches  operator.Found
	Held     int
	Preview  *operator.Forecast
	Overlaps []reservation.Reservation
	Lack     *missingRole
}

func (d *Dashboard) showFreezeForm(r *request) (_ view, err error) {
	data := &freezeData{}
	v := view{Template: "freeze", Nav: "reservations", Data: data}
	pattern, err := scope.ParsePattern(r.scopePatternField())
	if err != nil {
		if r.scopePatternField() != "" {
			r.Problem = cmp.Or(r.Problem, input.ScopeError("on", r.scopePatternField(), err).Error())
		}
		return v, nil
	}
	data.Pattern, data.Lack = pattern.String(), r.Lacks(access.ManageReservation, pattern)
	hit := func(s *overview.Scope) bool { return scope.Match(data.Pattern, s.Name) }
	data.Held = len(filterRows(r.Board.Leases, func(h *overview.Held) bool { return hit(h.Of) }))
	data.Overlaps = firstN(filterRows(r.Board.Reservations, func(p reservation.Reservation) bool { return scope.Overlap(p.On, data.Pattern) }), shownRisk)
	if data.Matches, err = d.Operator.FindScopes(r.Context(), r.Person, operator.ScopeQuery{Pattern: data.Pattern, Limit: 3}); err != nil {
		return v, err
	}
	data.Preview, err = d.previewReservation(r, r.parseFreezeForm)
	if data.Preview != nil {
		data.Preview.Kept = nil // it has only those that are waited for, and Held counts all
	}
	return v, err
}

// previewReservation assumes a short time as long as the form has no end.
func (d *Dashboard) previewReservation(r *request, parse func() (operator.Promise, error)) (*operator.Forecast, error) {
	var forecast operator.Forecast
	want, err := parse()
	if want.ExpiresAt.IsZero() {
		want.For = time.Minute
	}
	if err == nil {
		forecast, err = d.Operator.ForecastReservation(r.Context(), r.Person, want)
	}
	return toPreview(r, forecast, err)
}

func (r *request) parseFreezeForm() (operator.Promise, error) {
	from, until, err := r.parsePeriodFields("until")
	return operator.Promise{CommandID: r.Value("command"), Kind: reservation.Freeze, On: r.scopePatternField(), Why: r.Value("reason"), StartsAt: from, ExpiresAt: until}, err
}

// submitFreeze first shows what the pattern hits, and freezes only the pattern that it has shown.
func (d *Dashboard) submitFreeze(r *request) (view, error) {
	if canonicalPattern(r.scopePatternField()) != r.Value("shown") {
		return d.showFreezeForm(r)
	}
	return d.createReservation(r, r.parseFreezeForm)
}

func (d *Dashboard) createReservation(r *request, parse func() (operator.Promise, error)) (view, error) {
	want, err := parse()
	if err != nil {
		return view{}, err
	}
	return r.showReservationResult(d.Operator.CreateReservation(r.Context(), r.Person, want))
}

// showReservationResult returns to the list, unless the response warns of other sites or of delegations.
func (r *request) showReservationResult(a lease.Answer, replayed bool, err error) (view, error) {
	if err == nil && a.Code == lease.Done && a.Detail != "" {
		return messageView(http.StatusOK, "Done, with a warning", r.Hide(a.Detail)), nil
	}
	return view{Redirect: reservationsPath}, errorIfRejected(a, replayed, err)
}

func canonicalPattern(text string) string {
	if pattern, err := scope.ParsePattern(text); err == nil {
		return pattern.String()
	}
	return text
}

// scopePatternField reads the scope or pattern of a form.
func (r *request) scopePatternField() string { return typed.Word(r.Value("on")) }

// parsePeriodFields reads the field "from" together with the field that has the end.
func (r *request) parsePeriodFields(end string) (from, until time.Time, err error) {
	from, err = r.parseTimeField("from", moment.Next)
	if err != nil {
		return from, until, err
	}
	until, err = r.parseTimeField(end, func(text string, now time.Time) (time.Time, error) {
		latest := r.d.Operator.Facts().Doubt.Latest(now) // a clock that is behind must not shorten a duration
		return parsePeriodEnd(r.Value("from"), text, latest)
	})
	return from, until, err
}

// parsePeriodEnd is moment.NextEnd, except that a duration counts from the start. A form has only one
// field for both the end and the length.
func parsePeriodEnd(start, end string, now time.Time) (time.Time, error) {
	_, err := moment.Duration(end)
	if err != nil || start == "" {
		return moment.NextEnd(start, end, now)
	}
	from, err := moment.Next(start, now)
	if err != nil {
		return time.Time{}, err
	}
	return moment.Next(end, from) // and not Add, because "18:00:30" is a time of day here
}

type reserveData struct {
	Planned []reservation.Reservation
	Preview *operator.Forecast // nil until a scope and a time are given
}

func (d *Dashboard) showReserveForm(r *request) (_ view, err error) {
	on := canonicalPattern(r.scopePatternField())
	around := filterRows(r.Board.Reservations, func(p reservation.Reservation) bool { return on == "" || scope.Overlap(p.On, on) })
	data := reserveData{Planned: firstN(around, pageRows/4)}
	if on != "" && r.Value("for") != "" {
		data.Preview, err = d.previewReservation(r, r.parseReserveForm)
	}
	return view{Template: "reserve", Nav: "reservations", Data: data}, err
}

func (r *request) parseReserveForm() (operator.Promise, error) {
	from, until, err := r.parsePeriodFields("for")
	units, errUnits := typed.Int(cmp.Or(r.Value("units"), "1"))
	if err == nil && (errUnits != nil || units < 1) {
		err = &input.Error{Field: "units", Value: input.Clip(r.Value("units")), Problem: "must be a number above 0"}
	}
	return operator.Promise{
		CommandID: r.Value("command"),
		On:        r.scopePatternField(),
		Units:     units,
		Owner:     r.Value("owner"),
		Why:       r.Value("reason"),
		StartsAt:  from,
		ExpiresAt: until,
	}, err
}

func (d *Dashboard) submitReservation(r *request) (view, error) {
	return d.createReservation(r, r.parseReserveForm)
}

type liftData struct {
	reservation.Reservation
	Preview *operator.Forecast
}

func (d *Dashboard) showReleaseReservationForm(r *request) (view, error) {
	at := slices.IndexFunc(r.Board.Reservations, func(p reservation.Reservation) bool { return p.ID == r.Value("id") })
	if at < 0 {
		return view{}, fmt.Errorf("reservation %s: %w: it has ended, or you cannot see it", input.Clip(r.Value("id")), coordinator.ErrNotFound)
	}
	data := liftData{Reservation: r.Board.Reservations[at]}
	forecast, err := d.Operator.ForecastReleaseReservation(r.Context(), r.Person, data.ID)
	forecast.Kept = nil // those of a freeze are incomplete, and no lease ends
	data.Preview, err = toPreview(r, forecast, err)
	return view{Template: "lift", Nav: "reservations", Data: data}, err
}

func (d *Dashboard) submitReleaseReservation(r *request) (view, error) {
	return r.showReservationResult(d.Operator.ReleaseReservation(r.Context(), r.Person, r.Value("command"), r.Value("id"), r.Value("reason")))
}

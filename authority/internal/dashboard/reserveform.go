package dashboard

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/text/timetext"
	"github.com/forgeyard/concurrency/shared/text/usertext"
)

// freezeData is what a freeze would hit. It is empty until a valid pattern is given.
type freezeData struct {
	Pattern  string
	Period   *periodPreview
	Matches  operator.Found
	Held     int
	Preview  *operator.Preview
	Overlaps []reservation.Reservation
	Lack     *missingRole
}

// NamesUnusedScope reports whether the pattern is one name, which no job has used.
func (d *freezeData) NamesUnusedScope() bool {
	return d.Pattern != "" && !strings.Contains(d.Pattern, "*") && d.Matches.Total == 0
}

func (d *Dashboard) showFreezeForm(r *request) (_ view, err error) {
	data := &freezeData{}
	v := view{Template: "freeze", Nav: "reservations", Data: data}
	pattern, err := scope.ParsePattern(r.scopePatternField())
	if err != nil {
		if r.scopePatternField() != "" {
			r.Problem = cmp.Or(r.Problem, describeError(input.ScopeError("on", r.scopePatternField(), err)))
		}
		return v, nil
	}
	data.Pattern = pattern.String()
	data.Period = r.previewPeriod("until")
	data.Lack = r.LacksToReserve(reservation.Reservation{Kind: reservation.Freeze, On: data.Pattern})
	hit := func(s *overview.Scope) bool { return scope.Match(data.Pattern, s.Name) }
	data.Held = len(filterRows(r.Board.Leases, func(h *overview.Held) bool { return hit(h.Of) }))
	data.Overlaps = firstN(filterRows(r.Board.Reservations, func(p reservation.Reservation) bool { return scope.Overlap(p.On, data.Pattern) }), shownRisk)
	if data.Matches, err = d.Operator.FindScopes(r.Context(), r.User, operator.ScopeQuery{Pattern: data.Pattern, Limit: 3}); err != nil {
		return v, err
	}
	data.Preview, err = d.previewReservation(r, r.parseFreezeForm)
	if data.Preview != nil {
		data.Preview.Kept = nil // it has only those that are waited for, and Held counts all
	}
	return v, err
}

// reservationParser reads a form. Its relative times count from now.
type reservationParser func(now time.Time) (operator.ReservationRequest, error)

// previewReservation assumes a short time as long as the form has no end.
func (d *Dashboard) previewReservation(r *request, parse reservationParser) (*operator.Preview, error) {
	var forecast operator.Preview
	want, err := parse(r.d.Operator.StoreNow())
	if want.ExpiresAt.IsZero() {
		want.For = time.Minute
	}
	if err == nil {
		forecast, err = d.forecastReservation(r, want)
	}
	return r.toPreview(forecast, err)
}

func (d *Dashboard) forecastReservation(r *request, want operator.ReservationRequest) (operator.Preview, error) {
	forecast, err := d.Operator.PreviewReservation(r.Context(), r.User, want)
	for i, text := range forecast.Rejections {
		forecast.Rejections[i] = withOwnerDisplayNames(text)
	}
	return forecast, err
}

// withOwnerDisplayNames names the owners in the text of a conflict as the rest of a page does.
func withOwnerDisplayNames(text string) string {
	for _, word := range []string{" of ", " by ", " for "} {
		text = strings.ReplaceAll(text, word+access.OperatorPrefix, word)
	}
	return text
}

func (r *request) parseFreezeForm(now time.Time) (operator.ReservationRequest, error) {
	from, until, err := r.parsePeriodFields("until", now)
	return operator.ReservationRequest{
		CommandID: r.Value("command"),
		Kind:      reservation.Freeze,
		On:        r.scopePatternField(),
		Why:       r.Value("reason"),
		StartsAt:  from,
		ExpiresAt: until,
		IsNew:     r.Value("new") != "",
	}, err
}

// submitFreeze freezes only the pattern and the times that its preview has shown.
func (d *Dashboard) submitFreeze(r *request) (view, error) {
	if !r.Form.Has("shown") || r.differsFromPreview(r.previewPeriod("until")) {
		return view{}, errNotPreviewed()
	}
	return d.createReservation(r, r.parseFreezeForm)
}

// createReservation reads the times as the preview has read them, so "2h" ends when the preview said. A form that
// is sent twice is then the same command.
func (d *Dashboard) createReservation(r *request, parse reservationParser) (view, error) {
	now, err := time.Parse(time.RFC3339Nano, r.Value("shown-at"))
	hasPreview := err == nil
	if !hasPreview {
		now = d.Operator.StoreNow()
	}
	want, err := parse(now)
	if err != nil {
		return view{}, err
	}
	length, err := timetext.Duration(r.Value("for"))
	isLength := err == nil && length > 0 && !strings.Contains(r.Value("for"), ":") // "18:00:30" is a time of day here
	if isLength && !hasPreview {
		want.For = length
		want.ExpiresAt = time.Time{}
	}
	return r.showReservationResult(d.Operator.CreateReservation(r.Context(), r.User, want))
}

func canonicalPattern(text string) string {
	if pattern, err := scope.ParsePattern(text); err == nil {
		return pattern.String()
	}
	return text
}

// scopePatternField reads the scope or pattern of a form.
func (r *request) scopePatternField() string { return usertext.Word(r.Value("on")) }

// parsePeriodFields reads the field "from" together with the field that has the end.
func (r *request) parsePeriodFields(end string, now time.Time) (from, until time.Time, err error) {
	from, err = r.parseTimeField("from", func(text string, _ time.Time) (time.Time, error) {
		return timetext.Next(text, now.UTC())
	})
	if err != nil {
		return from, until, err
	}
	until, err = r.parseTimeField(end, func(text string, _ time.Time) (time.Time, error) {
		latest := r.d.Operator.Facts().Doubt.Latest(now.UTC()) // a clock that is behind must not shorten a duration
		return parsePeriodEnd(r.Value("from"), text, latest)
	})
	return from, until, err
}

// parsePeriodEnd is timetext.NextEnd, except that a duration counts from the start. A form has only one
// field for both the end and the length.
func parsePeriodEnd(start, end string, now time.Time) (time.Time, error) {
	_, err := timetext.Duration(end)
	if err != nil || start == "" {
		return timetext.NextEnd(start, end, now)
	}
	from, err := timetext.Next(start, now)
	if err != nil {
		return time.Time{}, err
	}
	return timetext.Next(end, from) // and not Add, because "18:00:30" is a time of day here
}

type reserveData struct {
	Planned []reservation.Reservation
	On      string
	Lack    *missingRole

	// Both are nil until a scope and a time are given.
	Period  *periodPreview
	Preview *operator.Preview
}

func (d *Dashboard) showReserveForm(r *request) (_ view, err error) {
	on := canonicalPattern(r.scopePatternField())
	around := filterRows(r.Board.Reservations, func(p reservation.Reservation) bool { return on == "" || scope.Overlap(p.On, on) })
	data := reserveData{Planned: firstN(around, pageRows/4), On: on}
	if !r.MayReserve() {
		data.Lack = r.LacksEverywhere(access.ManageReservation)
	} else if _, err := scope.Parse(on); err == nil {
		data.Lack = r.LacksToReserve(reservation.Reservation{Kind: reservation.Units, On: on, Owner: r.Value("owner")})
	}
	if on != "" && r.Value("for") != "" {
		data.Period = r.previewPeriod("for")
		data.Preview, err = d.previewReservation(r, r.parseReserveForm)
	}
	return view{Template: "reserve", Nav: "reservations", Data: data}, err
}

func (r *request) parseReserveForm(now time.Time) (operator.ReservationRequest, error) {
	from, until, err := r.parsePeriodFields("for", now)
	units, errUnits := usertext.Int(cmp.Or(r.Value("units"), "1"))
	if err == nil && (errUnits != nil || units < 1) {
		err = &input.Error{Field: "units", Value: input.Clip(r.Value("units")), Problem: "must be a number above 0"}
	}
	return operator.ReservationRequest{
		CommandID: r.Value("command"),
		On:        r.scopePatternField(),
		Units:     units,
		Owner:     r.Value("owner"),
		Why:       r.Value("reason"),
		StartsAt:  from,
		ExpiresAt: until,
	}, err
}

// submitReservation needs no preview, unless the start is easily misread.
func (d *Dashboard) submitReservation(r *request) (view, error) {
	period := r.previewPeriod("for")
	hasUnseenWarning := period != nil && period.Warning != "" && !r.Form.Has("shown-period")
	if hasUnseenWarning || r.differsFromPreview(period) {
		return view{}, errNotPreviewed()
	}
	return d.createReservation(r, r.parseReserveForm)
}

// periodPreview is how the times of a form were understood.
type periodPreview struct {
	From, Until time.Time // zero: the field is empty
	Warning     string    // the start is a week later than the user may think

	// Both are sent back with the decision.
	At    time.Time // from which relative times count
	Shown string    // changes when a field of the preview is edited
}

// previewPeriod reads the field "from" and the field that has the end. It returns nil if one of them is wrong.
func (r *request) previewPeriod(end string) *periodPreview {
	now := r.d.Operator.StoreNow().UTC()
	from, until, err := r.parsePeriodFields(end, now)
	if err != nil {
		return nil
	}
	return &periodPreview{
		From:    from,
		Until:   until,
		Warning: timetext.DescribeSkippedToday(r.Value("from"), now),
		At:      now,
		Shown:   fmt.Sprintf("%+q", []string{r.Value("from"), r.Value(end), r.Value("owner"), cmp.Or(r.Value("units"), "1")}),
	}
}

// differsFromPreview reports whether the scopes or the other values are not those that the page has shown. A form
// whose page had no preview is compared with nothing. A wrong field gets its own error from the decision.
func (r *request) differsFromPreview(period *periodPreview) bool {
	pattern, err := scope.ParsePattern(r.scopePatternField())
	hasOtherScopes := r.Form.Has("shown") && err == nil && r.Value("shown") != pattern.String()
	hasOtherValues := r.Form.Has("shown-period") && period != nil && r.Value("shown-period") != period.Shown
	return hasOtherScopes || hasOtherValues
}

// errNotPreviewed shows a form again, with the preview of what it has now.
func errNotPreviewed() error {
	return refusal{lease.Answer{Detail: "the preview did not show these values. Check the new preview, and send the form again"}}
}

package moment

import (
	"fmt"
	"slices"
	"time"
)

// A date, or a date with what the clock shows, is a time.Time in UTC here. It becomes an instant
// only through a zone.

// time returns the first instant, from now in the direction of s, at which clock and calendar show s.
func (s saying) time(now time.Time) (time.Time, error) {
	named := s.month != 0 || s.near != ""
	if s.year != 0 && s.month == 0 || !named && s.weekday == nil && s.clock == nil {
		return time.Time{}, s.way.refuse("")
	}
	z, err := zoneOf(s.zone, now, s.way)
	if err != nil {
		return time.Time{}, err
	}
	today := faceOf(now.In(z.location)).Truncate(day)
	var date time.Time
	if named || s.other {
		date, err = s.date(today)
	} else {
		date = s.nearest(today, now, z)
	}
	if err != nil {
		return time.Time{}, err
	}
	if s.midnight && (named || s.weekday != nil) {
		return time.Time{}, s.bothMidnights(date)
	}
	if s.clock == nil {
		return z.startOf(date), nil
	}
	return z.only(date.Add(*s.clock))
}

func (s saying) bothMidnights(date time.Time) error {
	text := date.Format(time.DateOnly)
	return twoReadings("the start of the day ("+text+" 00:00)", "its end ("+text+" 24:00)")
}

// nearest returns the first date with the weekday of s, if it has one, on which its clock lies in
// its direction.
func (s saying) nearest(today, now time.Time, z zone) time.Time {
	var clock time.Duration
	if s.clock != nil {
		clock = *s.clock
	}
	ahead := func(t time.Time) bool { return t.After(now) == (s.way == forward) }
	for date := today; ; date = date.AddDate(0, 0, int(s.way)) {
		instants := z.instants(date.Add(clock))
		if len(instants) == 0 {
			instants = append(instants, z.beforeChange(date.Add(clock)))
		}
		if (s.weekday == nil || *s.weekday == date.Weekday()) && slices.ContainsFunc(instants, ahead) {
			return date
		}
	}
}

// date returns the day that s names. A weekday beside it must agree.
func (s saying) date(today time.Time) (time.Time, error) {
	date := today
	switch {
	case s.month != 0:
		if date = s.inCalendar(today); date.Day() != s.day {
			return date, fmt.Errorf("%s %d has no day %d", s.month, date.Year(), s.day)
		}
	case s.near == "":
		return s.otherWeekday(today)
	case s.near != "today":
		date = today.AddDate(0, 0, int(s.way))
	}
	if s.weekday != nil && *s.weekday != date.Weekday() {
		return date, fmt.Errorf("%s is a %s, not a %s: correct one of them", date.Format(time.DateOnly), date.Weekday(), *s.weekday)
	}
	return date, nil
}

// inCalendar returns the date of month and day. Without a year it is the nearest in the direction
// of s, today included, unless the weekday says that this year is meant.
func (s saying) inCalendar(today time.Time) time.Time {
	in := func(year int) time.Time { return time.Date(year, s.month, s.day, 0, 0, 0, 0, time.UTC) }
	if s.year != 0 {
		return in(s.year)
	}
	date := in(today.Year())
	if date.Compare(today) == -int(s.way) && (s.weekday == nil || *s.weekday != date.Weekday()) {
		return in(today.Year() + int(s.way))
	}
	return date
}

// otherWeekday reads "next friday" and "last friday". People disagree about them while the nearest
// Friday is in the present week.
func (s saying) otherWeekday(today time.Time) (time.Time, error) {
	date := today.AddDate(0, 0, int(s.way))
	for date.Weekday() != *s.weekday {
		date = date.AddDate(0, 0, int(s.way))
	}
	_, present := today.ISOWeek()
	if _, week := date.ISOWeek(); week == present {
		return date, twoReadings(date.Format(time.DateOnly), date.AddDate(0, 0, 7*int(s.way)).Format(time.DateOnly))
	}
	return date, nil
}

// faceOf returns what calendar and clock show at t, in its location.
func faceOf(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

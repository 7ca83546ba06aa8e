package timetext

import (
	"fmt"
	"slices"
	"time"
)

// A date, or a date with what the clock shows, is a time.Time in UTC here. It becomes an instant
// only through a zone.

// resolveInstant returns the first instant, from now in the direction of s, at which clock and calendar show s.
func (s timeParts) resolveInstant(now time.Time) (time.Time, error) {
	named := s.month != 0 || s.relativeDay != ""
	if s.year != 0 && s.month == 0 || !named && s.weekday == nil && s.clock == nil {
		return time.Time{}, s.way.errorWithHelp("")
	}
	z, err := parseZone(s.zone, now, s.way)
	if err != nil {
		return time.Time{}, err
	}
	today := wallClockAsUTC(now.In(z.location)).Truncate(day)
	var date time.Time
	if named || s.other {
		date, err = s.resolveDate(today)
	} else {
		date = s.nearestMatchingDate(today, now, z)
	}
	if err != nil {
		return time.Time{}, err
	}
	if s.midnight && (named || s.weekday != nil) {
		return time.Time{}, s.ambiguousMidnightError(date)
	}
	if s.clock == nil {
		return z.startOfDay(date), nil
	}
	return z.uniqueInstantOfWallClock(date.Add(*s.clock))
}

func (s timeParts) ambiguousMidnightError(date time.Time) error {
	text := date.Format(time.DateOnly)
	return ambiguityError("the start of the day ("+text+" 00:00)", "its end ("+text+" 24:00)")
}

// nearestMatchingDate returns the first date with the weekday of s, if it has one, on which its clock lies in
// its direction.
func (s timeParts) nearestMatchingDate(today, now time.Time, z zone) time.Time {
	var clock time.Duration
	if s.clock != nil {
		clock = *s.clock
	}
	ahead := func(t time.Time) bool { return t.After(now) == (s.way == forward) }
	for date := today; ; date = date.AddDate(0, 0, int(s.way)) {
		instants := z.instantsOfWallClock(date.Add(clock))
		if len(instants) == 0 {
			instants = append(instants, z.withPreviousDayOffset(date.Add(clock)))
		}
		if (s.weekday == nil || *s.weekday == date.Weekday()) && slices.ContainsFunc(instants, ahead) {
			return date
		}
	}
}

// resolveDate returns the day that s names. A weekday beside it must agree.
func (s timeParts) resolveDate(today time.Time) (time.Time, error) {
	date := today
	switch {
	case s.month != 0:
		date = s.dateFromMonthAndDay(today)
		if date.Day() != s.day {
			return date, fmt.Errorf("%s %d has no day %d", s.month, date.Year(), s.day)
		}
	case s.relativeDay == "":
		return s.nextOrLastWeekday(today)
	case s.relativeDay != "today":
		date = today.AddDate(0, 0, int(s.way))
	}
	if s.weekday != nil && *s.weekday != date.Weekday() {
		return date, fmt.Errorf("%s is a %s, not a %s: correct one of them", date.Format(time.DateOnly), date.Weekday(), *s.weekday)
	}
	return date, nil
}

// dateFromMonthAndDay returns the date of month and day. Without a year it is the nearest in the direction
// of s, today included, unless the weekday says that this year is meant.
func (s timeParts) dateFromMonthAndDay(today time.Time) time.Time {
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

// nextOrLastWeekday reads "next friday" and "last friday". Users disagree about them while the nearest
// Friday is in the present week.
func (s timeParts) nextOrLastWeekday(today time.Time) (time.Time, error) {
	date := today.AddDate(0, 0, int(s.way))
	for date.Weekday() != *s.weekday {
		date = date.AddDate(0, 0, int(s.way))
	}
	_, present := today.ISOWeek()
	if _, week := date.ISOWeek(); week == present {
		return date, ambiguityError(date.Format(time.DateOnly), date.AddDate(0, 0, 7*int(s.way)).Format(time.DateOnly))
	}
	return date, nil
}

// wallClockAsUTC returns what calendar and clock show at t, in its location.
func wallClockAsUTC(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

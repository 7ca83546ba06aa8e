package timetext

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
)

// zone is the location in which a text is read.
type zone struct {
	location *time.Location
	// short is the abbreviation that was typed, if it stands for a part of the year only. A time
	// must be in that part.
	short string
}

// zonesByAbbreviation has the zones that use an abbreviation. One with several zones is refused.
var zonesByAbbreviation = map[string]string{
	"WET": "Europe/Lisbon", "WEST": "Europe/Lisbon", "CET": "Europe/Berlin", "CEST": "Europe/Berlin", "EET": "Europe/Athens", "EEST": "Europe/Athens",
	"EST": "America/New_York", "EDT": "America/New_York", "CDT": "America/Chicago", "MST": "America/Denver", "MDT": "America/Denver",
	"PST": "America/Los_Angeles", "PDT": "America/Los_Angeles", "AKST": "America/Anchorage", "AKDT": "America/Anchorage", "HST": "Pacific/Honolulu",
	"MSK": "Europe/Moscow", "SAST": "Africa/Johannesburg", "HKT": "Asia/Hong_Kong", "JST": "Asia/Tokyo", "KST": "Asia/Seoul",
	"AWST": "Australia/Perth", "AEST": "Australia/Sydney", "AEDT": "Australia/Sydney", "NZST": "Pacific/Auckland", "NZDT": "Pacific/Auckland",
	"CST": "America/Chicago Asia/Shanghai", "IST": "Asia/Kolkata Europe/Dublin Asia/Jerusalem", "BST": "Europe/London Asia/Dhaka",
	"AST": "America/Halifax Asia/Riyadh",
}

// wholeYear has the abbreviations that include summer time.
var wholeYear = map[string]string{"ET": "America/New_York", "CT": "America/Chicago", "MT": "America/Denver", "PT": "America/Los_Angeles"}

var offsetForm = lazyregexp.New(`^(?:UTC|GMT)?([+-])(\d\d?)(?::?([0-5]\d))?$`)

// parseZone reads a zone. Without one, and for an abbreviation that it uses, it is the location of now.
func parseZone(name string, now time.Time, way direction) (zone, error) {
	upper := strings.ToUpper(name)
	offset, candidates := offsetForm().FindStringSubmatch(upper), strings.Fields(zonesByAbbreviation[upper])
	switch {
	case name == "":
		return zone{location: now.Location()}, nil
	case upper == "UTC" || upper == "GMT" || upper == "Z":
		return zone{location: time.UTC}, nil
	case offset != nil && atoiOrZero(offset[2]) <= 14:
		seconds := atoiOrZero(offset[1]+"1") * (atoiOrZero(offset[2])*3600 + atoiOrZero(offset[3])*60)
		return zone{location: time.FixedZone("", seconds)}, nil
	case usesAbbreviation(now, upper):
		return zone{now.Location(), upper}, nil
	case len(candidates) > 1:
		return zone{}, fmt.Errorf("%s %w", upper, ambiguityError(candidates...))
	case len(candidates) == 1:
		return loadZone(candidates[0], upper)
	case wholeYear[upper] != "":
		return loadZone(wholeYear[upper], "")
	case strings.Contains(name, "/"):
		return loadZone(name, "")
	}
	return zone{}, way.errorWithHelp("%q is not understood here, and is no zone such as Europe/Berlin, UTC or +02:00", name)
}

// usesAbbreviation reports whether the location of now has the abbreviation in some season.
func usesAbbreviation(now time.Time, upper string) bool {
	return slices.ContainsFunc([]int{0, 3, 6, 9}, func(months int) bool {
		name, _ := now.AddDate(0, months, 0).Zone()
		return strings.EqualFold(name, upper)
	})
}

var wordStart = lazyregexp.New(`(?:^|[/_-])[a-z]`)

// loadZone takes a name of the IANA database, also in lower case.
func loadZone(name, short string) (zone, error) {
	for _, spelling := range []string{name, wordStart().ReplaceAllStringFunc(strings.ToLower(name), strings.ToUpper)} {
		if location, err := time.LoadLocation(spelling); err == nil {
			return zone{location, short}, nil
		}
	}
	return zone{}, fmt.Errorf("the zone %q is unknown: must be a name such as Europe/Berlin or America/New_York, UTC, or an offset such as +02:00", name)
}

// withOffsetAt returns the instant of a wall-clock time by the offset that the zone has at another one.
func (z zone) withOffsetAt(wall, other time.Time) time.Time {
	_, offset := other.In(z.location).Zone()
	return wall.Add(-time.Duration(offset) * time.Second).In(z.location)
}

// withPreviousDayOffset returns the instant of a wall-clock time by the offset of the day before.
func (z zone) withPreviousDayOffset(wall time.Time) time.Time {
	return z.withOffsetAt(wall, wall.Add(-day))
}

// instantsOfWallClock returns when the clocks of the zone show a wall-clock time: once, or never or
// twice when they change.
func (z zone) instantsOfWallClock(wall time.Time) []time.Time {
	both := slices.CompactFunc([]time.Time{z.withPreviousDayOffset(wall), z.withOffsetAt(wall, wall.Add(day))}, time.Time.Equal)
	return slices.DeleteFunc(both, func(t time.Time) bool { return !wallClockAsUTC(t).Equal(wall) })
}

// startOfDay returns the first instant of a date, also where the clocks change at midnight.
func (z zone) startOfDay(date time.Time) time.Time {
	return append(z.instantsOfWallClock(date), z.withPreviousDayOffset(date))[0]
}

// clockChangeError refuses a wall-clock time that the clocks skip or repeat.
type clockChangeError struct {
	error
	guess time.Time
}

func (z zone) newClockChangeError(wall time.Time, problem error) clockChangeError {
	return clockChangeError{problem, time.Date(wall.Year(), wall.Month(), wall.Day(), wall.Hour(), wall.Minute(), wall.Second(), wall.Nanosecond(), z.location)}
}

// uniqueInstantOfWallClock returns the one instant at which the clocks show a wall-clock time.
func (z zone) uniqueInstantOfWallClock(wall time.Time) (time.Time, error) {
	const exact = "2006-01-02 15:04 -07:00"
	all := z.instantsOfWallClock(wall)
	if len(all) == 0 {
		_, change := z.withOffsetAt(wall, wall.Add(day)).ZoneBounds()
		return time.Time{}, z.newClockChangeError(wall, fmt.Errorf("%s does not exist, because the clocks go forward to %s: write a time before or after the change",
			wall.Format("2006-01-02 15:04"), change.Format(exact)))
	}
	fitting := slices.DeleteFunc(slices.Clone(all), func(t time.Time) bool { return z.short != "" && !strings.EqualFold(t.Format("MST"), z.short) })
	switch len(fitting) {
	case 0:
		return time.Time{}, fmt.Errorf("the clocks show %s on that day, not %s: write %s, or an offset such as %s",
			all[0].Format("MST"), z.short, all[0].Format("MST"), all[0].Format("-07:00"))
	case 1:
		return fitting[0], nil
	}
	return time.Time{}, z.newClockChangeError(wall, fmt.Errorf("the clocks go back then, so it %w", ambiguityError(all[0].Format(exact), all[1].Format(exact))))
}

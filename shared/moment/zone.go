package moment

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// zone is the location in which a text is read.
type zone struct {
	location *time.Location
	// short is the abbreviation that was typed, if it stands for a part of the year only. A time
	// must be in that part.
	short string
}

// homes has the places that use an abbreviation. One with several places is refused.
var homes = map[string]string{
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

var offsetForm = regexp.MustCompile(`^(?:UTC|GMT)?([+-])(\d\d?)(?::?([0-5]\d))?$`)

// zoneOf reads a zone. Without one, and for an abbreviation that it uses, it is the location of now.
func zoneOf(name string, now time.Time, way direction) (zone, error) {
	upper := strings.ToUpper(name)
	offset, places := offsetForm.FindStringSubmatch(upper), strings.Fields(homes[upper])
	switch {
	case name == "":
		return zone{location: now.Location()}, nil
	case upper == "UTC" || upper == "GMT" || upper == "Z":
		return zone{location: time.UTC}, nil
	case offset != nil && number(offset[2]) <= 14:
		seconds := number(offset[1]+"1") * (number(offset[2])*3600 + number(offset[3])*60)
		return zone{location: time.FixedZone("", seconds)}, nil
	case usesAbbreviation(now, upper):
		return zone{now.Location(), upper}, nil
	case len(places) > 1:
		return zone{}, fmt.Errorf("%s %w", upper, twoReadings(places...))
	case len(places) == 1:
		return load(places[0], upper)
	case wholeYear[upper] != "":
		return load(wholeYear[upper], "")
	case strings.Contains(name, "/"):
		return load(name, "")
	}
	return zone{}, way.refuse("%q is not understood here, and is no zone such as Europe/Berlin, UTC or +02:00", name)
}

// usesAbbreviation reports whether the location of now has the abbreviation in some season.
func usesAbbreviation(now time.Time, upper string) bool {
	return slices.ContainsFunc([]int{0, 3, 6, 9}, func(months int) bool {
		name, _ := now.AddDate(0, months, 0).Zone()
		return strings.EqualFold(name, upper)
	})
}

var wordStart = regexp.MustCompile(`(?:^|[/_-])[a-z]`)

// load takes a name of the IANA database, also in lower case.
func load(name, short string) (zone, error) {
	for _, spelling := range []string{name, wordStart.ReplaceAllStringFunc(strings.ToLower(name), strings.ToUpper)} {
		if location, err := time.LoadLocation(spelling); err == nil {
			return zone{location, short}, nil
		}
	}
	return zone{}, fmt.Errorf("the zone %q is unknown: must be a name such as Europe/Berlin or America/New_York, UTC, or an offset such as +02:00", name)
}

// withOffsetAt returns the instant of a clock face by the offset that the zone has at another one.
func (z zone) withOffsetAt(face, other time.Time) time.Time {
	_, offset := other.In(z.location).Zone()
	return face.Add(-time.Duration(offset) * time.Second).In(z.location)
}

// beforeChange returns the instant of a face by the offset of the day before.
func (z zone) beforeChange(face time.Time) time.Time { return z.withOffsetAt(face, face.Add(-day)) }

// instants returns when the clocks of the zone show a face: once, or never or twice when they change.
func (z zone) instants(face time.Time) []time.Time {
	both := slices.CompactFunc([]time.Time{z.beforeChange(face), z.withOffsetAt(face, face.Add(day))}, time.Time.Equal)
	return slices.DeleteFunc(both, func(t time.Time) bool { return !faceOf(t).Equal(face) })
}

// startOf returns the first instant of a date, also where the clocks change at midnight.
func (z zone) startOf(date time.Time) time.Time {
	return append(z.instants(date), z.beforeChange(date))[0]
}

// clockChange refuses a face that the clocks skip or repeat.
type clockChange struct {
	error
	guess time.Time
}

func (z zone) changeAt(face time.Time, problem error) clockChange {
	return clockChange{problem, time.Date(face.Year(), face.Month(), face.Day(), face.Hour(), face.Minute(), face.Second(), face.Nanosecond(), z.location)}
}

// only returns the one instant at which the clocks show a face.
func (z zone) only(face time.Time) (time.Time, error) {
	const exact = "2006-01-02 15:04 -07:00"
	all := z.instants(face)
	if len(all) == 0 {
		_, change := z.withOffsetAt(face, face.Add(day)).ZoneBounds()
		return time.Time{}, z.changeAt(face, fmt.Errorf("%s does not exist, because the clocks go forward to %s: write a time before or after the change",
			face.Format("2006-01-02 15:04"), change.Format(exact)))
	}
	fitting := slices.DeleteFunc(slices.Clone(all), func(t time.Time) bool { return z.short != "" && !strings.EqualFold(t.Format("MST"), z.short) })
	switch len(fitting) {
	case 0:
		return time.Time{}, fmt.Errorf("the clocks show %s on that day, not %s: write %s, or an offset such as %s",
			all[0].Format("MST"), z.short, all[0].Format("MST"), all[0].Format("-07:00"))
	case 1:
		return fitting[0], nil
	}
	return time.Time{}, z.changeAt(face, fmt.Errorf("the clocks go back then, so it %w", twoReadings(all[0].Format(exact), all[1].Format(exact))))
}

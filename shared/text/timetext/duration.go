package timetext

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/forgeyard/concurrency/shared/text/lazyregexp"
)

// DurationHelp is what Duration accepts, for help texts.
const DurationHelp = `a duration with a unit, such as 15s, 90min, 1h30, "2 hours" or 1d`

const day = 24 * time.Hour

var (
	errNoDuration = errors.New("must be " + DurationHelp)
	errTooLong    = errors.New("must be shorter than 290 years")

	bareNumber = lazyregexp.New(`^\d+(?:[.,]\d+)?$`)
	stopwatch  = lazyregexp.New(`^(\d+):([0-5]\d)(?::([0-5]\d))?$`)
	iso8601    = lazyregexp.New(`^P(\d+W)?(\d+D)?(?:T([\d.]+H)?([\d.]+M)?([\d.]+S)?)?$`)
	amount     = lazyregexp.New(`^(\d+(?:\.\d+|,\d\d?)?|\.\d+) ?([A-Za-z]*)(?:,? and |,? )?`)
)

// Duration reads a length of time. It takes all that time.ParseDuration takes, with the same
// meaning, so the caller checks the range. It fails with *Error.
func Duration(text string) (time.Duration, error) {
	if d, err := time.ParseDuration(text); err == nil {
		return d, nil
	}
	phrase := normalizePhrase(text)
	d, err := parseDurationPhrase(phrase)
	switch clock := stopwatch().FindStringSubmatch(phrase); {
	case len(phrase) > maxTextLength:
		err = errNoDuration
	case err != nil && bareNumber().MatchString(phrase):
		err = fmt.Errorf("must be a duration with a unit, such as %[1]ss, %[1]sm or %[1]sh", phrase)
	case clock != nil && clock[3] == "":
		err = fmt.Errorf("can mean %[1]sh%[2]sm or %[1]sm%[2]ss: write one of them", clock[1], clock[2])
	case clock != nil:
		d, err = parseDurationPhrase(clock[1] + "h" + clock[2] + "m" + clock[3] + "s")
	}
	if err != nil {
		return 0, &Error{Text: text, Problem: err.Error()}
	}
	return d, nil
}

// parseDurationPhrase reads amounts with their units, from the largest to the smallest.
func parseDurationPhrase(phrase string) (time.Duration, error) {
	if d, err := time.ParseDuration(phrase); err == nil {
		return d, nil
	}
	if parts := iso8601().FindStringSubmatch(phrase); parts != nil {
		phrase = strings.ToLower(strings.Join(parts[1:], ""))
	}
	var sum, former time.Duration
	for rest := phrase; rest != "" || former == 0; {
		found := amount().FindStringSubmatch(rest)
		if found == nil {
			return 0, errNoDuration
		}
		rest = rest[len(found[0]):]
		unit, err := parseUnit(found[2])
		if found[2] == "" && rest == "" && isBelowSixty(found[1]) && (former == time.Hour || former == time.Minute) {
			unit, err = former/60, nil // 1h30
		}
		if err != nil {
			return 0, err
		}
		if former != 0 && unit >= former {
			return 0, errNoDuration
		}
		part, err := multiplyByUnit(strings.Replace(found[1], ",", ".", 1), unit)
		sum = sum + part
		former = unit
		if err != nil || sum < 0 {
			return 0, errTooLong
		}
	}
	return sum, nil
}

func isBelowSixty(number string) bool {
	n, err := strconv.Atoi(number)
	return err == nil && n < 60
}

// multiplyByUnit multiplies without the rounding errors of floating point.
func multiplyByUnit(number string, unit time.Duration) (time.Duration, error) {
	if unit < time.Second {
		return time.ParseDuration(number + "ms")
	}
	seconds := unit / time.Second
	d, err := time.ParseDuration(number + "s")
	if err != nil || d*seconds/seconds != d {
		return 0, errTooLong
	}
	return d * seconds, nil
}

func parseUnit(name string) (time.Duration, error) {
	if name == "M" {
		return 0, errors.New("the unit M can mean minutes or months: write min for minutes, or a number of days such as 30d")
	}
	switch strings.ToLower(name) {
	case "ms", "msec", "millisecond", "milliseconds":
		return time.Millisecond, nil
	case "s", "sec", "secs", "second", "seconds":
		return time.Second, nil
	case "m", "min", "mins", "minute", "minutes":
		return time.Minute, nil
	case "h", "hr", "hrs", "hour", "hours":
		return time.Hour, nil
	case "d", "day", "days":
		return day, nil
	case "w", "wk", "week", "weeks":
		return 7 * day, nil
	case "mo", "month", "months", "y", "yr", "year", "years":
		return 0, errors.New("months and years differ in length: write a number of days, such as 30d or 365d")
	}
	return 0, errNoDuration
}

// Short writes a duration without the units at its end that are zero: 24h0m0s as 24h.
func Short(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

// InDays is Short, except that it writes several whole days as such: 168h as "7 days".
func InDays(d time.Duration) string {
	if d > day && d%day == 0 {
		return fmt.Sprintf("%d days", d/day)
	}
	return Short(d)
}

package words

import (
	"fmt"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Number groups the digits of n: 10,214.
func Number(n int) string {
	if n < 0 {
		return "-" + Number(-n)
	}
	text := strconv.Itoa(n)
	for at := len(text) - 3; at > 0; at -= 3 {
		text = text[:at] + "," + text[at:]
	}
	return text
}

// Count puts n before the words that fit it: "1 job waits", "9 jobs wait".
func Count(n int, one, many string) string { return Number(n) + " " + Plural(n, one, many) }

// Plural chooses the words that fit n.
func Plural(n int, one, many string) string {
	if n == 1 {
		return one
	}
	return many
}

const day = 24 * time.Hour

// Span says about how long something takes, in the one or two units that matter. It rounds down.
func Span(d time.Duration) string {
	switch {
	case d < time.Second:
		return "<1 s"
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 2*day && d%time.Hour < time.Minute:
		return fmt.Sprintf("%d h", d/time.Hour)
	case d < 2*day:
		return fmt.Sprintf("%d h %d min", d/time.Hour, d%time.Hour/time.Minute)
	}
	return fmt.Sprintf("%d days", d/day)
}

// ExactSpan says how long something takes, to the second: "1 min 30 s". It suits a configured time.
func ExactSpan(d time.Duration) string {
	if d < time.Minute {
		return Span(d)
	}
	var parts []string
	if d >= 2*day {
		parts = append(parts, fmt.Sprintf("%d days", d/day))
		d %= day
	}
	for _, unit := range []struct {
		length time.Duration
		name   string
	}{{time.Hour, "h"}, {time.Minute, "min"}, {time.Second, "s"}} {
		if d >= unit.length {
			parts = append(parts, fmt.Sprintf("%d %s", d/unit.length, unit.name))
		}
		d %= unit.length
	}
	return strings.Join(parts, " ")
}

// Remaining says how long it is until t. Like Clock, it has seconds for a time in the next minutes.
func Remaining(t, now time.Time) string {
	if t.Sub(now) <= soon {
		return ExactSpan(t.Sub(now))
	}
	return Span(t.Sub(now))
}

// soon is how far ahead a time has seconds. Without them, one in the current minute would read as past.
const soon = 10 * time.Minute

// Clock says when something happens: the time alone on the day of now, with the weekday within
// six days, and with the date otherwise. A time in the next minutes has seconds.
func Clock(t, now time.Time) string {
	if t.After(now) && t.Sub(now) <= soon {
		return Second(t, now)
	}
	return dayPrefix(t, now) + t.UTC().Format("15:04")
}

// Second is Clock with seconds for every time.
func Second(t, now time.Time) string { return dayPrefix(t, now) + t.UTC().Format(time.TimeOnly) }

func dayPrefix(t, now time.Time) string {
	t, now = t.UTC(), now.UTC()
	switch apart := t.Truncate(day).Sub(now.Truncate(day)).Abs(); {
	case apart == 0:
		return ""
	case apart < 6*day:
		return t.Format("Mon ")
	case t.Year() == now.Year():
		return t.Format("Mon 2 Jan ")
	}
	return t.Format("2 Jan 2006 ")
}

// Ordinal writes a position in a queue: 1st, 2nd, 11th.
func Ordinal(n int) string {
	suffix := "th"
	if tens := n % 100 / 10; tens != 1 && n%10 >= 1 && n%10 <= 3 {
		suffix = []string{"st", "nd", "rd"}[n%10-1]
	}
	return Number(n) + suffix
}

// List joins names, and counts those after the third: "a, b and c", "a, b, c and 9 more".
func List(names []string) string {
	const shown = 3
	switch n := len(names); {
	case n < 2:
		return strings.Join(names, "")
	case n <= shown+1:
		return strings.Join(names[:n-1], ", ") + " and " + names[n-1]
	}
	return strings.Join(names[:shown], ", ") + " and " + Number(len(names)-shown) + " more"
}

// Sentence begins text with a capital and ends it with a full stop. It does not change a name at
// the start that has a digit or a separator, such as acme/environment:prod or oncall-1.
func Sentence(text string) string {
	first, size := utf8.DecodeRuneInString(text)
	if size == 0 {
		return ""
	}
	if word, _, _ := strings.Cut(text, " "); !strings.ContainsAny(strings.TrimRight(word, ".:"), "0123456789/:@._") {
		first = unicode.ToUpper(first)
	}
	return string(first) + strings.TrimSuffix(text[size:], ".") + "."
}

package people

import (
	"cmp"
	"fmt"
	"strings"
	"time"
)

const momentHelp = "a time such as \"2h\", \"18:00\", \"6:00 pm\", \"monday\", \"friday 17:30\", \"18:00 UTC\" or \"2026-12-24 08:00\""

// parseMoment reads a time as people say it: so long from now, or the next time
// that the clock or calendar shows it. Every word counts, or the text is refused.
func parseMoment(text string, now time.Time) (time.Time, error) {
	if d, err := time.ParseDuration(text); err == nil && d > 0 {
		return now.Add(d), nil
	}
	if t, err := time.Parse(time.RFC3339, text); err == nil {
		return t, nil
	}
	var s saying
	for _, word := range strings.Fields(strings.ToLower(text)) {
		if !s.take(word) {
			return time.Time{}, fmt.Errorf("%q: must be %s", text, momentHelp)
		}
	}
	if s.utc {
		now = now.UTC()
	}
	t, err := s.next(now)
	if err != nil || s.clock == "" && (s.half != "" || s.day == "") {
		return time.Time{}, fmt.Errorf("%q: must be %s", text, momentHelp)
	}
	return t, nil
}

// saying holds the words of a time, in whatever order they came.
type saying struct {
	clock string // 18:00
	half  string // am or pm
	day   string // a weekday, or 2026-12-24
	utc   bool
}

// take keeps a word. It returns false if the word has no meaning here, or its place is taken.
func (s *saying) take(word string) bool {
	place := &s.day
	switch {
	case word == "utc" && !s.utc:
		s.utc = true
		return true
	case strings.Contains(word, ":"):
		place = &s.clock
	case word == "am" || word == "pm":
		place = &s.half
	}
	if *place != "" {
		return false
	}
	*place = word
	return true
}

// next returns the next time at which clock and calendar show it.
func (s saying) next(now time.Time) (time.Time, error) {
	at, err := time.Parse("15:04", cmp.Or(s.clock, "0:00")+s.half)
	if err != nil {
		if at, err = time.Parse("3:04pm", s.clock+s.half); err != nil {
			return at, err
		}
	}
	moment := func(day time.Time) time.Time {
		return time.Date(day.Year(), day.Month(), day.Day(), at.Hour(), at.Minute(), 0, 0, now.Location())
	}
	days := 1 // without a day: today or tomorrow
	if s.day != "" {
		if days = daysUntil(s.day, now); days == 0 {
			day, err := time.Parse(time.DateOnly, s.day)
			return moment(day), err
		}
	}
	if today := moment(now); (s.day == "" || days == 7) && today.After(now) {
		return today, nil
	}
	return moment(now.AddDate(0, 0, days)), nil
}

// daysUntil is how far the next such weekday is, 1 to 7; 0 when it is none.
func daysUntil(day string, now time.Time) int {
	for days := 1; days <= 7; days++ {
		name := strings.ToLower(now.AddDate(0, 0, days).Weekday().String())
		if day == name || day == name[:3] {
			return days
		}
	}
	return 0
}

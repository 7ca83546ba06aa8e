package timetext

import (
	"fmt"
	"time"
)

// Format writes a time to the second, with its zone: "2026-12-24 18:00:00 UTC".
func Format(t time.Time) string { return t.Format(time.DateTime + " MST") }

// FormatWithWeekday is Format for a time that a user has to confirm: "Thursday 2026-12-24 18:00:00 UTC".
func FormatWithWeekday(t time.Time) string { return t.Weekday().String() + " " + Format(t) }

// DescribeSkippedToday returns a warning if text names the weekday of today, and Next reads it as that
// day of the next week. Otherwise it returns "".
func DescribeSkippedToday(text string, now time.Time) string {
	parts := timeParts{way: forward}
	if parts.parseParts(normalizePhrase(text)) != nil {
		return ""
	}
	isBareWeekday := parts.weekday != nil && parts.month == 0 && parts.isPartial()
	t, err := Next(text, now)
	if !isBareWeekday || err != nil {
		return ""
	}
	today := now.In(t.Location())
	if today.Weekday() != *parts.weekday || t.Sub(now) <= day {
		return ""
	}
	return fmt.Sprintf(`today is %s, but %q means next week: %s. For today, write "now" or a time such as "today 18:00"`,
		today.Weekday(), text, FormatWithWeekday(t))
}

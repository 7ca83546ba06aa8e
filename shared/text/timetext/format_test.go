package timetext_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

func utcTuesday() time.Time { return time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC) }

func TestFormatWithWeekday_CanBeTyped(t *testing.T) {
	t.Parallel()
	want := utcTuesday().AddDate(0, 0, 9)
	got, err := timetext.Next(timetext.FormatWithWeekday(want), utcTuesday())
	require.NoError(t, err)
	require.True(t, want.Equal(got), got)
}

func TestDescribeSkippedToday_WarnsOnlyOfTheWeekdayOfToday(t *testing.T) {
	t.Parallel()
	for text, warns := range map[string]bool{
		"tuesday": true, "Tue 09:00": true,
		"tuesday 18:00": false, "tuesday 24:00": false, "next tuesday": false, "tuesday 5 Jan": false,
		"monday": false, "09:00": false, "7d": false, "banana": false, "": false,
	} {
		t.Run(text, func(t *testing.T) {
			warning := timetext.DescribeSkippedToday(text, utcTuesday())
			require.Equal(t, warns, warning != "", warning)
		})
	}
	require.Contains(t, timetext.DescribeSkippedToday("tuesday", utcTuesday()), "next week: Tuesday 2027-01-05 00:00:00 UTC")
}

func TestNextAndLast_NameTheRealCause(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		parse      func(string, time.Time) (time.Time, error)
		text, want string
	}{
		{timetext.Next, "yesterday", "is in the past"},
		{timetext.Next, "2h ago", "is in the past"},
		{timetext.Next, "last monday", "is in the past"},
		{timetext.Last, "tomorrow 18:00", "is in the future"},
		{timetext.Last, "in 2 hours", "is in the future"},
		{timetext.Last, "ten minutes ago", `"ten" is not understood here: must be a number in digits`},
		{timetext.Next, "ten minutes ago", `that time is in the past. Enter "now" or a later time`},
		{timetext.Last, "in an hour", `that time is in the future. Enter "now" or an earlier time`},
		{timetext.Next, "in an hour", `"an" is not understood here: must be a number in digits`},
		{timetext.Last, "early morning", `"early" is not understood here`},
	} {
		t.Run(c.text, func(t *testing.T) {
			_, err := c.parse(c.text, utcTuesday())
			require.ErrorContains(t, err, c.want)
		})
	}
}

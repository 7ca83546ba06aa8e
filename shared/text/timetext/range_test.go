package timetext_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

const minuteLayout = "2006-01-02 15:04"

func tuesdayNoon(t *testing.T) time.Time {
	t.Helper()
	return time.Date(2026, 12, 29, 12, 0, 0, 0, in(t, "Europe/Berlin"))
}

func TestNextEnd_FollowsTheStart(t *testing.T) {
	t.Parallel()
	now := tuesdayNoon(t)
	for _, c := range []struct{ start, end, want string }{
		{"monday", "friday", "2027-01-08 00:00"},
		{"monday", "monday", "2027-01-11 00:00"},
		{"wednesday", "friday", "2027-01-01 00:00"},
		{"monday 18:00", "monday 09:00", "2027-01-11 09:00"},
		{"22:00", "06:00", "2026-12-30 06:00"},
		{"09:00", "17:00", "2026-12-30 17:00"},
		{"friday 22:00", "06:00", "2027-01-02 06:00"},
		{"friday 22:00", "midnight", "2027-01-02 00:00"},
		{"friday", "24:00", "2027-01-02 00:00"},
		{"2027-06-10T08:00:00Z", "17:00", "2027-06-10 17:00"},
		{"friday 22:00", "06:00 UTC", "2027-01-02 07:00"},
		{"3d", "18:00", "2027-01-01 18:00"},
		{"24 Dec", "2 Jan", "2028-01-02 00:00"},
		{"1 Jan", "1 Dec", "2027-12-01 00:00"},

		// These count from now.
		{"tomorrow 09:00", "tomorrow 17:00", "2026-12-30 17:00"},
		{"1h", "3h", "2026-12-29 15:00"},
		{"", "friday", "2027-01-01 00:00"},
		{"banana", "friday", "2027-01-01 00:00"},
	} {
		got, err := timetext.NextEnd(c.start, c.end, now)
		require.NoError(t, err, c)
		require.Equal(t, c.want, got.In(now.Location()).Format(minuteLayout), c)
	}
}

func TestNextEnd_LeavesAnEarlierEndForTheCallerToReject(t *testing.T) {
	t.Parallel()
	now := tuesdayNoon(t)
	for _, c := range []struct{ start, end string }{
		{"2027-01-08", "2027-01-04"}, {"monday", "2027-01-01"}, {"monday", "2027-01-01T00:00:00Z"},
		{"24 Jan", "20 Jan"}, {"24 Jan 18:00", "24 Jan 09:00"},
		{"monday", "tomorrow"}, {"2027-02-01", "next monday"}, {"monday", "2h"}, {"monday", "now"},
	} {
		start, err := timetext.Next(c.start, now)
		require.NoError(t, err, c)
		end, err := timetext.NextEnd(c.start, c.end, now)
		require.NoError(t, err, c)
		require.True(t, end.Before(start), "%v: %s", c, end)
	}
	for _, end := range []string{"", "banana", "friday midnight", "yesterday"} {
		_, err := timetext.NextEnd("monday", end, now)
		require.Error(t, err, end)
	}
}

// In Berlin, the clocks skip 02:30 on 28 March 2027, and repeat it on 31 October.
func TestNextEnd_AcrossAClockChange(t *testing.T) {
	t.Parallel()
	now := tuesdayNoon(t)
	for start, want := range map[string]time.Duration{"2027-03-27 22:00": 7 * time.Hour, "2027-10-30 22:00": 9 * time.Hour} {
		from, err := timetext.Next(start, now)
		require.NoError(t, err)
		until, err := timetext.NextEnd(start, "06:00", now)
		require.NoError(t, err)
		require.Equal(t, want, until.Sub(from), start)
	}
	_, err := timetext.NextEnd("2027-03-27 22:00", "02:30", now)
	require.ErrorContains(t, err, "2027-03-28 02:30 does not exist")
	_, err = timetext.NextEnd("2027-10-30 22:00", "02:30", now)
	require.ErrorContains(t, err, "the clocks go back")

	eve := time.Date(2027, 3, 27, 22, 0, 0, 0, now.Location())
	until, err := timetext.NextEnd("monday", "02:30", eve)
	require.NoError(t, err, "the clocks change before the start")
	require.Equal(t, "2027-03-29 02:30", until.Format(minuteLayout))
}

func TestLastStartAndLastEnd_ReadOneRange(t *testing.T) {
	t.Parallel()
	now := tuesdayNoon(t)
	for _, c := range []struct{ start, end, wantStart, wantEnd string }{
		{"monday", "friday", "2026-12-28 00:00", "2027-01-01 00:00"},
		{"friday", "monday", "2026-12-25 00:00", "2026-12-28 00:00"},
		{"22:00", "06:00", "2026-12-28 22:00", "2026-12-29 06:00"},
		{"09:00", "17:00", "2026-12-29 09:00", "2026-12-29 17:00"},
		{"today 09:00", "17:00", "2026-12-29 09:00", "2026-12-29 17:00"},
		{"09:00", "yesterday 17:00", "2026-12-28 09:00", "2026-12-28 17:00"},
		{"monday", "2026-12-21", "2026-12-14 00:00", "2026-12-21 00:00"},
		{"22:00", "2026-10-25 06:00", "2026-10-24 22:00", "2026-10-25 06:00"}, // nine hours
		{"24 Dec", "2 Jan", "2026-12-24 00:00", "2027-01-02 00:00"},
		{"2026-12-01", "monday", "2026-12-01 00:00", "2026-12-28 00:00"},
		{"3h", "1h", "2026-12-29 09:00", "2026-12-29 11:00"},

		// These stay in the wrong order, for the caller to reject.
		{"2026-12-24", "2026-12-20", "2026-12-24 00:00", "2026-12-20 00:00"},
		{"24 Dec", "20 Dec", "2026-12-24 00:00", "2026-12-20 00:00"},
		{"today", "yesterday", "2026-12-29 00:00", "2026-12-28 00:00"},
		{"1h", "3h", "2026-12-29 11:00", "2026-12-29 09:00"},
	} {
		start, err := timetext.LastStart(c.start, c.end, now)
		require.NoError(t, err, c)
		require.Equal(t, c.wantStart, start.Format(minuteLayout), c)
		end, err := timetext.LastEnd(c.start, c.end, now)
		require.NoError(t, err, c)
		require.Equal(t, c.wantEnd, end.Format(minuteLayout), c)
	}
	_, err := timetext.LastStart("02:30", "2026-10-25 06:00", now)
	require.ErrorContains(t, err, "the clocks go back")
}

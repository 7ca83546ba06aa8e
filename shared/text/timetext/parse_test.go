package timetext_test

import (
	"testing"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/text/timetext"
)

func TestTimesToCome(t *testing.T) {
	t.Parallel()
	berlin := time.FixedZone("CET", 3600)
	friday := time.Date(2026, 1, 2, 17, 0, 0, 0, berlin)
	for text, want := range map[string]string{
		"2h": "2026-01-02 19:00", "18:00": "2026-01-02 18:00", "16:00": "2026-01-03 16:00", "17:00": "2026-01-03 17:00",
		"monday": "2026-01-05 00:00", "Mon 08:30": "2026-01-05 08:30", "friday": "2026-01-09 00:00", "friday 17:30": "2026-01-02 17:30",
		"saturday 09:00": "2026-01-03 09:00", "2026-12-24 08:00": "2026-12-24 08:00", "2026-12-24": "2026-12-24 00:00", "2026-12-24T08:00:00Z": "2026-12-24 09:00",
		"6:00 pm": "2026-01-02 18:00", "6:00pm": "2026-01-02 18:00", "6:00 am": "2026-01-03 06:00", "12:30 AM": "2026-01-03 00:30", "18:00 monday": "2026-01-05 18:00",
		"18:00 2026-12-24": "2026-12-24 18:00", "18:00 UTC": "2026-01-02 19:00", "friday 5:30 pm": "2026-01-02 17:30", "monday 23:30 utc": "2026-01-06 00:30", "monday UTC": "2026-01-05 01:00",
		"tomorrow 9:00": "2026-01-03 09:00", "3d": "2026-01-05 17:00", "now": "2026-01-02 17:00", "in 2 hours": "2026-01-02 19:00", "1h30": "2026-01-02 18:30",
		"6pm": "2026-01-02 18:00", "6 P.M.": "2026-01-02 18:00", "6.30pm": "2026-01-02 18:30", "12pm": "2026-01-03 12:00", "6:00\u202fPM": "2026-01-02 18:00",
		"noon": "2026-01-03 12:00", "midnight": "2026-01-03 00:00", "monday noon": "2026-01-05 12:00", "today 24:00": "2026-01-03 00:00", "tomorrow": "2026-01-03 00:00",
		"on Tuesday at 9am.": "2026-01-06 09:00", "next monday": "2026-01-05 00:00", "next friday 18:00": "2026-01-09 18:00", "“friday 18:00”": "2026-01-02 18:00",
		"Dec 24": "2026-12-24 00:00", "24th of December 6pm": "2026-12-24 18:00", "December 24, 2027, 8:00 AM": "2027-12-24 08:00", "24-Dec-2027": "2027-12-24 00:00",
		"Jan 1": "2027-01-01 00:00", "Jan 2 18:00": "2026-01-02 18:00", "24.12.2026": "2026-12-24 00:00", "12/24/2026 8am": "2026-12-24 08:00", "04/04/2027": "2027-04-04 00:00",
		"2026/12/24": "2026-12-24 00:00", "2026–12–24": "2026-12-24 00:00", "2026-12-24T08:00": "2026-12-24 08:00", "Thu Dec 24 08:00:00 UTC 2026": "2026-12-24 09:00",
		"18:00 CET": "2026-01-02 18:00", "18:00 EST": "2026-01-03 00:00", "9am PT": "2026-01-02 18:00", "18:00 america/new_york": "2026-01-03 00:00",
		"18:00 +05:30": "2026-01-03 13:30", "18:00-0300": "2026-01-02 22:00", "18:00 UTC−3": "2026-01-02 22:00", "tomorrow 9:00 (Asia/Tokyo)": "2026-01-04 01:00",
	} {
		got, err := timetext.Next(text, friday)
		require.NoError(t, err, text)
		require.Equal(t, want, got.In(berlin).Format("2006-01-02 15:04"), text)
	}
	for _, text := range []string{"", "soon", "-2h", "25:00", "noon 13:00", "m", "2026-13-01",
		"18:00 banana", "18:00 UTC CET", "18", "24:01", "18:60", "13pm", "2026", "tomorrow 24 Dec", "18:00 +15", "18:00 pm", "6:00 pm pm", "18:00 19:00", "friday monday", "pm", "utc", "monday pm", "2h 18:00"} {
		_, err := timetext.Next(text, friday)
		require.ErrorContains(t, err, "must be a time such as", text)
	}
}

func TestTimesThatHavePassed(t *testing.T) {
	t.Parallel()
	berlin := time.FixedZone("CET", 3600)
	friday := time.Date(2026, 1, 2, 17, 0, 0, 0, berlin)
	for text, want := range map[string]string{
		"now": "2026-01-02 17:00:00", "2h": "2026-01-02 15:00:00", "2h ago": "2026-01-02 15:00:00", "1h30m ago": "2026-01-02 15:30:00",
		"7d": "2025-12-26 17:00:00", "2 Hours ago": "2026-01-02 15:00:00", "1 week ago": "2025-12-26 17:00:00",
		"16:00": "2026-01-02 16:00:00", "17:00": "2026-01-02 17:00:00", "18:00": "2026-01-01 18:00:00", "02:43:09": "2026-01-02 02:43:09",
		"today": "2026-01-02 00:00:00", "yesterday": "2026-01-01 00:00:00", "yesterday 18:00": "2026-01-01 18:00:00", "6:00 pm yesterday": "2026-01-01 18:00:00",
		"monday": "2025-12-29 00:00:00", "friday": "2026-01-02 00:00:00", "friday 17:30": "2025-12-26 17:30:00", "yesterday 23:30 UTC": "2026-01-02 00:30:00",
		"2025-12-24 08:00": "2025-12-24 08:00:00", "2025-12-24T08:00:00Z": "2025-12-24 09:00:00",
		"Dec 24": "2025-12-24 00:00:00", "last friday": "2025-12-26 00:00:00", "last 2 hours": "2026-01-02 15:00:00", "midnight": "2026-01-02 00:00:00",
	} {
		got, err := timetext.Last(text, friday)
		require.NoError(t, err, text)
		require.Equal(t, want, got.In(berlin).Format(time.DateTime), text)
	}
	for _, text := range []string{"", "ago", "now ago", "-2h", "0d", "2", "2 ago", "monday ago", "yesterday today", "2 moons ago"} {
		_, err := timetext.Last(text, friday)
		require.ErrorContains(t, err, `must be a time such as "2h ago"`, text)
	}
}

func in(t *testing.T, name string) *time.Location {
	t.Helper()
	location, err := time.LoadLocation(name)
	require.NoError(t, err)
	return location
}

func TestTwoReadingsAreRefusedWithBoth(t *testing.T) {
	t.Parallel()
	monday := time.Date(2026, 7, 6, 17, 0, 0, 0, time.UTC)
	for text, want := range map[string]string{
		"03/04/2027":      `"03/04/2027": can mean 3 April (2027-04-03) or 4 March (2027-03-04): write one of them`,
		"18:00 CST":       "CST can mean America/Chicago or Asia/Shanghai",
		"18:00 ist":       "IST can mean Asia/Kolkata or Europe/Dublin or Asia/Jerusalem",
		"18:00 PST":       "the clocks show PDT on that day, not PST",
		"friday midnight": "can mean the start of the day (2026-07-10 00:00) or its end (2026-07-10 24:00)",
		"next friday":     "can mean 2026-07-10 or 2026-07-17",
		"friday 24 Dec":   "2026-12-24 is a Thursday, not a Friday",
		"31 Sep":          "September 2026 has no day 31",
		"18":              "a number needs a unit, as in 18m or 18h",
		"2 months":        "write a number of days",
		"soon":            `"soon": must be a time such as`,
		"18:00 banana":    `"banana" is not understood here`,
		"9:00 Mars/Base":  `the zone "Mars/Base" is unknown`,
	} {
		_, err := timetext.Next(text, monday)
		require.ErrorContains(t, err, want, text)
	}
}

func TestChangesOfTheClocks(t *testing.T) {
	t.Parallel()
	saturday := time.Date(2027, 3, 13, 17, 0, 0, 0, in(t, "America/New_York"))
	for text, want := range map[string]string{
		"2:30":                           "2027-03-14 02:30 does not exist, because the clocks go forward to 2027-03-14 03:00 -04:00",
		"2027-11-07 1:30":                "can mean 2027-11-07 01:30 -04:00 or 2027-11-07 01:30 -05:00",
		"2027-10-31 02:30 Europe/Berlin": "can mean 2027-10-31 02:30 +02:00 or 2027-10-31 02:30 +01:00",
	} {
		_, err := timetext.Next(text, saturday)
		require.ErrorContains(t, err, want)
	}
	for text, want := range map[string]string{
		"tomorrow 17:00": "2027-03-14 21:00", "1d": "2027-03-14 22:00", "3:00": "2027-03-14 07:00",
		"2027-11-07 1:30 EDT": "2027-11-07 05:30", "2027-11-07 1:30 EST": "2027-11-07 06:30", "2027-11-07 01:30 -05:00": "2027-11-07 06:30",
		"2022-09-11 America/Santiago": "2022-09-11 04:00", // this day began at 01:00
	} {
		got, err := timetext.Next(text, saturday)
		require.NoError(t, err, text)
		require.Equal(t, want, got.UTC().Format("2006-01-02 15:04"), text)
	}
	got, err := timetext.Next("2:30", saturday.Add(20*time.Hour))
	require.NoError(t, err, "the hour that was skipped is in the past")
	require.Equal(t, "2027-03-15 02:30", got.Format("2006-01-02 15:04"))
}

func TestWhatIsPrintedCanBeTyped(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"UTC", "Europe/Berlin", "Europe/Dublin", "America/Chicago", "Asia/Kolkata", "Asia/Kathmandu", "America/Sao_Paulo", "Australia/Lord_Howe"} {
		now := time.Date(2026, 12, 30, 17, 0, 0, 0, in(t, name))
		for _, utc := range []string{"2026-01-02 03:04:00", "2026-07-02 13:04:00", "2026-10-25 00:30:00", "2026-10-25 01:30:00", "2026-11-01 06:30:00"} {
			at, err := time.Parse(time.DateTime, utc)
			require.NoError(t, err)
			for _, layout := range []string{time.DateTime + " MST", time.RFC3339, time.UnixDate, time.RFC1123Z, "2006-01-02T15:04:05.000Z0700", "Mon 2 Jan 15:04 MST"} {
				for _, read := range []func(string, time.Time) (time.Time, error){timetext.Next, timetext.Last} {
					text := at.In(now.Location()).Format(layout)
					got, err := read(text, now)
					require.NoError(t, err, name)
					require.True(t, got.Equal(at), "%s in %s is read as %s", text, name, got)
				}
			}
		}
	}
}

func TestDurations(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]string{
		"0": "0s", "-5s": "-5s", "1h30m": "1h30m", "500ms": "500ms", "1d": "24h", "1.5d": "36h", "1w2d": "216h", "90min": "1h30m", "1h30": "1h30m", "1 h 07": "1h7m",
		"2m30": "2m30s", "2 hours": "2h", "2H": "2h", "1.5h": "1h30m", "1,5 h": "1h30m", "1 hour and 30 minutes": "1h30m", "1d, 2h": "26h", "3 days.": "72h",
		" 15s\r": "15s", "15\u00a0s": "15s", "“15s”": "15s", "PT1H30M": "1h30m", "P1D": "24h", "01:30:00": "1h30m", "010s": "10s", "0.1 min": "6s",
	} {
		got, err := timetext.Duration(text)
		require.NoError(t, err, text)
		same, err := time.ParseDuration(want)
		require.NoError(t, err)
		require.Equal(t, same, got, text)
	}
	const general = "must be a duration with a unit, such as 15s, 90min"
	for text, want := range map[string]string{
		"30": `"30": must be a duration with a unit, such as 30s, 30m or 30h`, "1:30": "can mean 1h30m or 1m30s", "1M": "minutes or months", "1 year": "365d",
		"99999999d": "shorter than", "": general, "P": general, "soon": general, "2h banana": general, "1d2": general, "1h90": general, "1,000s": general,
		"30 min 1 hour": general, "2 hours ago": general, "1 2h": general,
	} {
		_, err := timetext.Duration(text)
		require.ErrorContains(t, err, want, text)
	}
}

func FuzzMoment(f *testing.F) {
	for _, text := range []string{"2h ago", "yesterday 18:00", "monday 6:00 pm utc", "2026-12-24", "Thu 24 Dec noon CET", "1h30"} {
		f.Add(text)
	}
	now := time.Date(2026, 1, 2, 17, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, text string) {
		_, _ = timetext.Duration(text)
		last, lastErr := timetext.Last(text, now)
		next, nextErr := timetext.Next(text, now)
		if lastErr == nil && nextErr == nil {
			require.False(t, last.After(next), text)
		}
	})
}

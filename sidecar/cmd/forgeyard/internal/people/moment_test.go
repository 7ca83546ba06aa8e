package people

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestTimesAsPeopleSayThem(t *testing.T) {
	t.Parallel()
	berlin := time.FixedZone("CET", 3600)
	friday := time.Date(2026, 1, 2, 17, 0, 0, 0, berlin)
	for text, want := range map[string]string{
		"2h": "2026-01-02 19:00", "18:00": "2026-01-02 18:00", "16:00": "2026-01-03 16:00", "17:00": "2026-01-03 17:00",
		"monday": "2026-01-05 00:00", "Mon 08:30": "2026-01-05 08:30", "friday": "2026-01-09 00:00", "friday 17:30": "2026-01-02 17:30",
		"saturday 09:00": "2026-01-03 09:00", "2026-12-24 08:00": "2026-12-24 08:00", "2026-12-24": "2026-12-24 00:00", "2026-12-24T08:00:00Z": "2026-12-24 09:00",
		"6:00 pm": "2026-01-02 18:00", "6:00pm": "2026-01-02 18:00", "6:00 am": "2026-01-03 06:00", "12:30 AM": "2026-01-03 00:30", "18:00 monday": "2026-01-05 18:00",
		"18:00 2026-12-24": "2026-12-24 18:00", "18:00 UTC": "2026-01-02 19:00", "friday 5:30 pm": "2026-01-02 17:30", "monday 23:30 utc": "2026-01-06 00:30", "monday UTC": "2026-01-05 01:00",
	} {
		got, err := parseMoment(text, friday)
		require.NoError(t, err, text)
		require.Equal(t, want, got.In(berlin).Format("2006-01-02 15:04"), text)
	}
	for _, text := range []string{"", "soon", "-2h", "25:00", "monday noon", "m", "2026-13-01",
		"18:00 banana", "18:00 CET", "18:00 pm", "6:00 pm pm", "18:00 19:00", "friday monday", "pm", "utc", "monday pm", "2h 18:00"} {
		_, err := parseMoment(text, friday)
		require.ErrorContains(t, err, "must be a time such as", text)
	}
}

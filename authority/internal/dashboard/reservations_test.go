package dashboard

import (
	"net/url"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

func TestParsePeriodEnd_ReadsBothEndsTogether(t *testing.T) {
	t.Parallel()
	tuesday := time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct{ start, end, want string }{
		{"monday", "friday", "2027-01-08 00:00:00"},
		{"friday 22:00", "06:00", "2027-01-02 06:00:00"},
		{"friday 09:00", "18:00:30", "2027-01-01 18:00:30"},
		{"tomorrow 09:00", "tomorrow 17:00", "2026-12-30 17:00:00"},
		{"monday", "2h", "2027-01-04 02:00:00"},
		{"", "2h", "2026-12-29 14:00:00"},
		{"monday", "2027-01-01", "2027-01-01 00:00:00"}, // the coordinator rejects it
	} {
		got, err := parsePeriodEnd(c.start, c.end, tuesday)
		require.NoError(t, err, c)
		require.Equal(t, c.want, got.Format(time.DateTime), c)
	}
}

func TestSubmitReservation_CountsFromThePreview(t *testing.T) {
	t.Parallel()
	b := startForecastBench(t, 1)
	form := url.Values{"on": {benchScope}, "for": {"2h"}, "command": {ulid.Make().String()}}
	previewed := b.newRequest("/reserve?" + form.Encode()).previewPeriod("for")

	b.advance(time.Minute)
	form.Set("shown-at", previewed.At.Format(time.RFC3339Nano))
	_, err := b.dashboard.submitReservation(b.newRequest("/reserve?" + form.Encode()))
	require.NoError(t, err)

	stored, err := b.store.ListReservations(t.Context(), store.ReservationFilter{On: benchScope, Limit: 1})
	require.NoError(t, err)
	require.Len(t, stored, 1)
	require.WithinDuration(t, previewed.Until, stored[0].ExpiresAt, 0)
}

package postgres

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestDecodeReadsTimesInUTCAndRejectsInfinity(t *testing.T) {
	t.Parallel()
	conn := connectToMigrated(t)
	at, null := time.Time{}, time.Unix(1, 0)
	row := conn.QueryRow(t.Context(), `SELECT '2026-01-02 05:00:00+02'::timestamptz, NULL::timestamptz`)
	require.NoError(t, decoder{row}.Decode(&at, &null))
	require.Equal(t, time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC), at)
	require.Zero(t, null)

	row = conn.QueryRow(t.Context(), `SELECT 'infinity'::timestamptz`)
	require.ErrorContains(t, decoder{row}.Decode(&at), "infinity")
}

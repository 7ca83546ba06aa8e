package operator

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

func TestANightlyFreezeSurvivesAChangeOfTheClocks(t *testing.T) {
	t.Parallel()
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	spring, autumn := time.Date(2027, 3, 27, 22, 0, 0, 0, berlin), time.Date(2027, 10, 30, 22, 0, 0, 0, berlin)
	for _, c := range []struct {
		now        time.Time
		text, want string
	}{
		{spring, "02:30", "2027-03-28 03:30 +02:00"},
		{autumn, "sunday 2:30", "2027-10-31 02:30 +01:00"},
		{spring, "2027-10-31 02:30", "2027-10-31 02:30 +01:00"},
	} {
		var notes strings.Builder
		r := &pb.CreateReservationRequest{}
		require.NoError(t, periodFlags{until: c.text}.applyToRequest(&cli.App{Err: &notes}, r, c.now))
		require.Equal(t, c.want, r.GetExpiresAt().AsTime().In(berlin).Format("2006-01-02 15:04 -07:00"))
		require.Contains(t, notes.String(), "is read as "+c.want)
	}
	_, err = parsePlannedTime(nil, "2:30 am", autumn)
	require.ErrorContains(t, err, "the clocks go back")
}

func TestPeriodFlags_ReadTheEndFromTheStart(t *testing.T) {
	t.Parallel()
	berlin, err := time.LoadLocation("Europe/Berlin")
	require.NoError(t, err)
	tuesday := time.Date(2027, 3, 23, 12, 0, 0, 0, berlin) // the clocks skip 02:30 on Sunday
	for flags, want := range map[periodFlags]time.Duration{
		{from: "monday", until: "friday"}:        4 * 24 * time.Hour,
		{from: "saturday 22:00", until: "06:00"}: 7 * time.Hour,
		{from: "saturday 22:00", until: "02:30"}: 4*time.Hour + 30*time.Minute,
		{from: "sunday 02:30", until: "06:00"}:   2*time.Hour + 30*time.Minute,
		{from: "monday", until: "2027-03-26"}:    -71 * time.Hour, // the authority rejects it
	} {
		r := &pb.CreateReservationRequest{}
		require.NoError(t, flags.applyToRequest(&cli.App{Err: io.Discard}, r, tuesday))
		require.Equal(t, want, r.GetExpiresAt().AsTime().Sub(r.GetStartsAt().AsTime()), flags)
	}
}

func TestAuditFlags_ReadBothEndsTogether(t *testing.T) {
	t.Parallel()
	tuesday := time.Date(2026, 12, 29, 12, 0, 0, 0, time.UTC)
	for _, c := range []struct {
		flags auditFlags
		want  time.Duration
	}{
		{auditFlags{since: "monday", until: "friday"}, 4 * 24 * time.Hour},
		{auditFlags{since: "09:00", until: "yesterday 17:00"}, 8 * time.Hour},
	} {
		r, err := c.flags.buildRequest("", tuesday)
		require.NoError(t, err)
		require.Equal(t, c.want, r.GetUntil().AsTime().Sub(r.GetSince().AsTime()), c.flags.since)
	}
	_, err := (&auditFlags{since: "monday", until: "banana"}).buildRequest("", tuesday)
	require.ErrorContains(t, err, `--until "banana"`)
}

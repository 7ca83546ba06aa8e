package operator

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/sidecar/cmd/forgeyard/internal/cli"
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
		require.NoError(t, periodFlags{until: c.text}.applyToRequest(&cli.App{Process: cli.Process{Err: &notes}}, r, c.now))
		require.Equal(t, c.want, r.GetExpiresAt().AsTime().In(berlin).Format("2006-01-02 15:04 -07:00"))
		require.Contains(t, notes.String(), "is read as "+c.want)
	}
	_, err = parsePlannedTime(nil, "2:30 am", autumn)
	require.ErrorContains(t, err, "the clocks go back")
}

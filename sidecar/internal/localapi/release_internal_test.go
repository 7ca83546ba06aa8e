package localapi

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/sidecar/journal"
)

// openJournalWithLeftWrite returns a journal with the write E of the lease L, which its client has left at a time.
func openJournalWithLeftWrite(t *testing.T, at time.Time) *journal.Journal {
	path := filepath.Join(t.TempDir(), "journal.db")
	j, err := journal.Open(journal.Config{Path: path, Clock: clocktest.New(at), Log: zap.NewNop()})
	require.NoError(t, err)
	t.Cleanup(func() { j.Close() })
	require.NoError(t, j.Begin(t.Context(), effect.Effect{ID: "E", Lease: "L", StartedAt: at}))
	j.MarkWriteLeft("E")
	j.Settle("E", effect.Unknown, "no response", 0)
	return j
}

func TestRetractStreams_CutsAWriteOnlyWithItsJob(t *testing.T) {
	t.Parallel()
	const cut, givenUp = effect.CauseConnectionCut, effect.CauseConnectionWrite
	end := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	cancel := &pb.LocalReleaseRequest{CancelledAt: []*timestamppb.Timestamp{timestamppb.New(end)}}
	kill := &pb.LocalReleaseRequest{KilledAt: timestamppb.New(end)}
	for name, c := range map[string]struct {
		release    *pb.LocalReleaseRequest
		leftBefore time.Duration
		want       effect.UnknownCause
	}{
		"a cancel of the client": {cancel, 500 * time.Millisecond, cut},
		"a kill of the client":   {kill, 500 * time.Millisecond, cut},
		"a later cancel":         {cancel, 501 * time.Millisecond, givenUp},
		"a later kill":           {kill, 501 * time.Millisecond, givenUp},
	} {
		t.Run(name, func(t *testing.T) {
			j := openJournalWithLeftWrite(t, end.Add(-c.leftBefore))
			retractStreams(j, "L", c.release)
			e, _ := j.Get("E")
			require.Equal(t, c.want, e.UnknownCause)
			require.True(t, e.HasUnansweredWrite())
		})
	}
}

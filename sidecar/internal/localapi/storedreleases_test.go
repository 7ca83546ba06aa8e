package localapi_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.uber.org/zap/zaptest"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/sidecar/internal/localapi"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/storedrelease"
	"github.com/forgeyard/concurrency/sidecar/internal/storage/undelivered"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// retractingJournal notes the leases of RetractStreams.
type retractingJournal struct {
	leases   []string
	flushErr error
}

func (*retractingJournal) MarkWritesCut(string, time.Time, time.Time) {}

func (j *retractingJournal) RetractStreams(lease string, _, _ time.Time, _ string) {
	j.leases = append(j.leases, lease)
}

func (j *retractingJournal) Flush(context.Context) error { return j.flushErr }

// keepCancel returns the next sidecar of a run that was cancelled a while ago.
func keepCancel(t *testing.T, key ownership.Key, ago time.Duration, journal *retractingJournal) *localapi.StoredReleases {
	clock := clocktest.New(time.Unix(1e9, 0))
	folder := storedrelease.In(t.TempDir())
	file, err := folder.Open(key)
	require.NoError(t, err)
	defer file.Close()
	cancels := []*timestamppb.Timestamp{timestamppb.New(clock.Now().Add(-ago))}
	release, err := proto.Marshal(&pb.LocalReleaseRequest{CancelledAt: cancels})
	require.NoError(t, err)
	require.NoError(t, storedrelease.Write(file, key.Secret(), release))
	return &localapi.StoredReleases{Folder: folder, Effects: journal, Failures: undelivered.InMemory(), Clock: clock, Log: zaptest.NewLogger(t)}
}

func TestStoredReleases_CountACancelForTheLeasesOfItsJob(t *testing.T) {
	t.Parallel()
	key, outer := ownership.NewKey(), ownership.NewKey().Secret()
	holds := []node.HoldRecord{
		{Lease: "outer", Key: outer},
		{Lease: "own", Key: key.Secret(), Set: key.Secret(), StoredJob: &node.StoredJob{Members: outer}},
		{Lease: "second scope", Key: ownership.NewKey().Secret(), Set: key.Secret()},
		{Lease: "later member", Key: ownership.NewKey().Secret(), StoredJob: &node.StoredJob{Members: key.Secret()}},
		{Lease: "another job", Key: ownership.NewKey().Secret()},
	}
	journal := &retractingJournal{}
	endings := keepCancel(t, key, time.Hour, journal).Restore(holds)
	require.Len(t, endings, 1)
	require.Contains(t, endings, key)
	require.Equal(t, []string{"outer", "own", "second scope", "later member"}, journal.leases)
}

func TestStoredReleases_AreIgnoredIfTheirCancelCannotCount(t *testing.T) {
	t.Parallel()
	key := ownership.NewKey()
	holds := []node.HoldRecord{{Lease: "own", Key: key.Secret()}}
	require.Empty(t, keepCancel(t, key, 24*time.Hour, &retractingJournal{}).Restore(holds), "the journal has forgotten that time")
	require.Empty(t, keepCancel(t, key, time.Hour, &retractingJournal{flushErr: errors.New("disk full")}).Restore(holds))
}

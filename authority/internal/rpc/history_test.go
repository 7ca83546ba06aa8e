package rpc_test

import (
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

const live = "acme/environment:live"

func workCommand(ordinal uint64, operation string) *pb.Command {
	c := acquireCommand(live)
	c.GetAcquire().Ordinal = ordinal
	c.GetAcquire().Operation = operation
	c.GetAcquire().By = "ada"
	c.GetAcquire().Link = "https://ci.example.com/7"
	return c
}

// runJob acquires and releases a lease, and returns its id.
func (s *sidecar) runJob(t *testing.T, c *pb.Command, release *pb.Release) string {
	t.Helper()
	held := s.command(c).GetAnswer()
	require.Equal(t, "claimed", s.claim(held).GetCode())
	release.Lease = ref(held)
	release.Why = "released"
	require.Equal(t, "done", s.command(&pb.Command{Action: &pb.Command_Release{Release: release}}).GetAnswer().GetCode())
	return held.GetLease().GetId()
}

func succeeded() *pb.Release { return &pb.Release{Succeeded: true, Result: "succeeded"} }

func (b *bench) lastSuccess() *pb.Lease {
	b.t.Helper()
	got, err := b.as("reader").ExplainScope(b.t.Context(), &pb.ExplainScopeRequest{Scope: live})
	require.NoError(b.t, err)
	return got.GetLastSuccess()
}

func TestExplain_NamesARollbackAsTheLastSuccess(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	a.runJob(t, workCommand(0, ""), succeeded())
	require.Nil(t, b.lastSuccess())

	a.runJob(t, workCommand(42, ""), succeeded())
	rollback := a.runJob(t, workCommand(41, "rollback"), succeeded())
	a.runJob(t, workCommand(43, "deploy"), &pb.Release{Result: "failed"})
	a.runJob(t, workCommand(0, ""), succeeded())
	test := workCommand(0, "test")
	test.GetAcquire().Options = &pb.RequestOptions{Shared: true}
	a.runJob(t, test, succeeded())

	last := b.lastSuccess()
	require.Equal(t, rollback, last.GetId())
	require.EqualValues(t, 41, last.GetOrdinal())
	require.Equal(t, "rollback", last.GetOperation())
	_, advice := b.explainScope(live)
	require.Regexp(t, `The last success with an ordinal or an operation was \S+ \(ordinal 41, operation rollback\), at .*ada.*https://ci.example.com/7`, advice)
}

func TestExplain_NamesASuccessThatOnlyTheOrdinalShows(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	a.runJob(t, workCommand(41, ""), succeeded())
	late := a.runJob(t, workCommand(42, ""), &pb.Release{Succeeded: true})
	require.Equal(t, late, b.lastSuccess().GetId())

	rollback := a.runJob(t, workCommand(0, "rollback"), succeeded())
	require.Equal(t, rollback, b.lastSuccess().GetId())
}

func TestListLeases_ShowsTheOperationOfARequestThatWaited(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a, other := b.join("node-a", "acme"), b.join("node-b", "acme")
	held := a.hold(live)
	waiting := workCommand(41, "rollback")
	waiting.GetAcquire().Request = ulid.Make().String()
	waiting.GetAcquire().Wait = durationpb.New(time.Hour)
	require.Equal(t, "queued", other.command(waiting).GetAnswer().GetCode())
	a.command(&pb.Command{Action: &pb.Command_Release{Release: &pb.Release{Lease: ref(held), Why: "released"}}})

	list, err := b.as("reader").ListLeases(t.Context(), &pb.ListLeasesRequest{Scope: live})
	require.NoError(t, err)
	require.Len(t, list.GetLeases(), 1)
	require.EqualValues(t, 41, list.GetLeases()[0].GetLease().GetOrdinal())
	require.Equal(t, "rollback", list.GetLeases()[0].GetLease().GetOperation())
}

func TestListLeases_PagesThroughAPeriod(t *testing.T) {
	t.Parallel()
	b := setup(t)
	a := b.join("node-a", "acme")
	first := a.runJob(t, workCommand(1, ""), succeeded())
	second := a.runJob(t, workCommand(2, ""), succeeded())
	endedAt := b.lastSuccess().GetEndedAt().AsTime()
	shifted := func(d time.Duration) *timestamppb.Timestamp { return timestamppb.New(endedAt.Add(d)) }
	list := func(r *pb.ListLeasesRequest) *pb.ListLeasesResponse {
		r.Scope = live
		r.Limit = 1
		page, err := b.as("reader").ListLeases(t.Context(), r)
		require.NoError(t, err)
		return page
	}

	page := list(&pb.ListLeasesRequest{Since: shifted(-time.Hour)})
	require.EqualValues(t, 2, page.GetTotal())
	require.Equal(t, second, page.GetLeases()[0].GetLease().GetId())
	page = list(&pb.ListLeasesRequest{Since: shifted(-time.Hour + time.Second), PageToken: page.GetNextPageToken()})
	require.Equal(t, first, page.GetLeases()[0].GetLease().GetId(), "a relative time moves between two pages")
	require.Empty(t, list(&pb.ListLeasesRequest{Ended: true, Since: shifted(time.Second)}).GetLeases())
	require.Empty(t, list(&pb.ListLeasesRequest{Ended: true, Until: shifted(-time.Hour)}).GetLeases())

	_, err := b.as("reader").ListLeases(t.Context(), &pb.ListLeasesRequest{Since: shifted(time.Hour), Until: shifted(0)})
	require.ErrorContains(t, err, "must be after since")
}

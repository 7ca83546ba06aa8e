package uplink_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/tunnel/tunneltest"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// TestARequestForSeveralScopesIsOneCommand, with all that it says; its response has
// every lease.
func TestARequestForSeveralScopesIsOneCommand(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	f := run(t, pki, newRegistrar(), r.addr)
	s := r.register(t, "s1")
	f.connected(s)
	prod, err := scope.Parse(target)
	require.NoError(t, err)
	fleet, err := scope.Parse("acme/runner-fleet:big")
	require.NoError(t, err)
	seen := epoch.Epoch(6)
	done := call(func() (lease.Answer, error) {
		return f.Do(t.Context(), node.Command{
			ID: "c1",
			Acquire: &node.AcquireCommand{
				Request: "r1",
				Wait:    time.Minute,
				Holder:  lease.Holder{Kind: lease.HolderRun, ID: "7"},
				LeaseRequests: []node.LeaseRequest{
					{Scope: prod, Expected: &seen, Lease: "l1"}, {Scope: fleet, Units: 3, Lease: "l2"},
				},
				Mode: lease.ModeCancelPrevious, Priority: 2, Ordinal: 9, Lineage: "flow-1", Operation: "deploy", Patient: true, Heir: true,
			},
		})
	})
	asked := s.frame()
	a := asked.GetCommand().GetAcquire()
	require.Equal(t, []string{"r1", "l1", target, "work"}, []string{a.GetRequest(), a.GetLeaseId(), a.GetScope(), a.GetPurpose()})
	require.EqualValues(t, 6, a.GetExpectedVersion())
	require.Equal(t, time.Minute, a.GetWait().AsDuration())
	require.Equal(t, []string{"cancel-previous", "flow-1", "deploy"}, []string{a.GetMode(), a.GetLineage(), a.GetOperation()})
	require.EqualValues(t, 2, a.GetPriority())
	require.EqualValues(t, 9, a.GetOrdinal())
	require.True(t, a.GetPatient() && a.GetHeir())
	require.Len(t, a.GetMore(), 1)
	require.EqualValues(t, 3, a.GetMore()[0].GetUnits())
	require.Nil(t, a.GetMore()[0].ExpectedVersion)
	s.answer(&pb.DownFrame{
		Seq: asked.GetSeq(),
		Body: &pb.DownFrame_Answer{Answer: &pb.Answer{
			Code:     string(lease.Acquired),
			Lease:    &pb.Lease{Id: "l1", Scope: target, Exclusive: true},
			Receipt:  []byte("one"),
			More:     []*pb.Lease{{Id: "l2", Scope: fleet.String(), Slots: []int32{0, 1, 4}}},
			Receipts: [][]byte{[]byte("two")},
		}},
	})
	got := receive(t, done)
	require.NoError(t, got.err)
	require.Equal(t, []int{0, 1, 4}, got.got.More[0].Slots)
	require.Equal(t, []epoch.Receipt{epoch.Receipt("two")}, got.got.Receipts)
}

// TestASetSaysHowRequestsStand, and who replaces a holder.
func TestASetSaysHowRequestsStand(t *testing.T) {
	t.Parallel()
	pki := tunneltest.NewPKI(t)
	r := serveReplica(t, pki)
	f := run(t, pki, newRegistrar(), r.addr)
	s := r.register(t, "s1")
	f.connected(s)
	done := call(func() (node.Set, error) { return f.FetchSet(t.Context(), "s1", "n", nil, []string{"r1", "r2"}) })
	asked := s.frame()
	require.Equal(t, []string{"r1", "r2"}, asked.GetFetchSet().GetRequests())
	s.answer(&pb.DownFrame{
		Seq: asked.GetSeq(),
		Body: &pb.DownFrame_Set{Set: &pb.LeaseSet{
			Code:    string(lease.Done),
			Leases:  []*pb.Lease{{Id: "l1", Scope: target, SupersededBy: "run 8", SupersedeRemaining: durationpb.New(time.Minute)}},
			Waiting: []*pb.Waiting{{Request: "r1", State: "left", Reason: "superseded", Detail: "by run 8"}},
		}},
	})
	set := receive(t, done)
	require.NoError(t, set.err)
	require.Equal(t, "run 8", set.got.Leases[0].SupersededBy)
	require.Equal(t, time.Minute, set.got.Leases[0].SupersededFor)
	require.Len(t, set.got.Waiting, 1)
	require.Equal(t, waitqueue.Left, set.got.Waiting[0].State)
	require.Equal(t, lease.ReplacedByNewer, set.got.Waiting[0].Reason)

	poll := call(func() (node.QueueStatus, error) { return f.Waiting(t.Context(), "r2") })
	asked = s.frame()
	require.Equal(t, "r2", asked.GetWaiting().GetRequest())
	s.answer(&pb.DownFrame{
		Seq: asked.GetSeq(),
		Body: &pb.DownFrame_Waiting{Waiting: &pb.Waiting{
			Request:  "r2",
			State:    "waiting",
			Position: 2,
			HeldBy:   &pb.Summary{Scope: target, Lease: "l9"},
			Ahead:    []*pb.Ahead{{Scope: target, Holder: &pb.Holder{Kind: "run", Id: "7"}, Why: "came earlier"}},
		}},
	})
	position := receive(t, poll)
	require.NoError(t, position.err)
	require.Equal(t, 2, position.got.Position)
	require.Equal(t, "came earlier", position.got.Ahead[0].Why)
	require.Equal(t, "l9", position.got.HeldBy.Lease)
}

package operator

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/cli"
)

// reopenedScope is an open scope. The effect of its first lease was resolved as succeeded.
type reopenedScope struct {
	pb.ConcurrencyServiceClient
	purposes []lease.Purpose // of its leases, from epoch 1 on
}

func (s reopenedScope) GetEvidence(context.Context, *pb.GetEvidenceRequest, ...grpc.CallOption) (*pb.GetEvidenceResponse, error) {
	order := &pb.ReportedEffect{
		Effect:     &pb.Effect{Id: "E1", Scope: prod, Epoch: 1, Provider: "shop", Operation: "order", State: string(effect.Reconciled)},
		Resolution: &pb.Resolution{Effect: "E1", Outcome: string(effect.Succeeded), Seen: "order 7"},
		ResolvedBy: "alice",
	}
	state := &pb.ClosedState{Scope: prod, State: string(lease.Open), Epoch: uint64(len(s.purposes))}
	return &pb.GetEvidenceResponse{Evidence: &pb.Evidence{Scope: state, Effects: []*pb.ReportedEffect{order}}}, nil
}

func (s reopenedScope) ListLeases(context.Context, *pb.ListLeasesRequest, ...grpc.CallOption) (*pb.ListLeasesResponse, error) {
	list := &pb.ListLeasesResponse{}
	for e := len(s.purposes); e > 0; e-- {
		l := &pb.Lease{Epoch: uint64(e), Purpose: string(s.purposes[e-1])}
		list.Leases = append(list.Leases, &pb.LeaseRow{Lease: l})
	}
	return list, nil
}

func TestNameResolvedEffect_OnlyIfNoJobHasFollowed(t *testing.T) {
	t.Parallel()
	const job, claim = lease.Work, lease.Reconcile
	for name, c := range map[string]struct {
		purposes  []lease.Purpose
		seenEpoch uint64
		isNamed   bool
	}{
		"just reopened":          {[]lease.Purpose{job, claim}, 0, true},
		"two claims and a reset": {[]lease.Purpose{job, claim, claim, lease.Clean}, 0, true},
		"a later job":            {[]lease.Purpose{job, claim, job}, 0, false},
		"a later block":          {[]lease.Purpose{job, claim, job, claim}, 0, false},
		"epoch of its block":     {[]lease.Purpose{job, claim, job, claim}, 1, true},
		"epoch of a later block": {[]lease.Purpose{job, claim, job, claim}, 3, false},
	} {
		t.Run(name, func(t *testing.T) {
			r := &reopenRun{outcomes: []string{"failed"}, seenEpoch: c.seenEpoch, checked: []*pb.CheckedScope{{Scope: prod}}}
			r.nameResolvedEffect(t.Context(), reopenedScope{purposes: c.purposes}, []string{prod})
			require.Equal(t, c.isNamed, len(r.checked[0].GetResolutions()) == 1)

			var said strings.Builder
			require.NoError(t, r.chooseEffects(&cli.App{Err: &said}, []string{prod}))
			require.Equal(t, !c.isNamed, strings.Contains(said.String(), "--outcome is not recorded"))
		})
	}
}

// oldSidecar is a sidecar of 0.9 that shows a reopenedScope. It resolves nothing without a hold.
type oldSidecar struct{ pb.LocalServiceClient }

func (oldSidecar) Evidence(ctx context.Context, _ *pb.EvidenceRequest, _ ...grpc.CallOption) (*pb.EvidenceResponse, error) {
	r, err := reopenedScope{purposes: []lease.Purpose{lease.Work, lease.Reconcile}}.GetEvidence(ctx, nil)
	return &pb.EvidenceResponse{Evidence: r.GetEvidence()}, err
}

func (oldSidecar) Resolve(context.Context, *pb.LocalResolveRequest, ...grpc.CallOption) (*pb.LocalResolveResponse, error) {
	return nil, status.Error(codes.InvalidArgument, "hold key: must be 32 hexadecimal digits")
}

func TestReopenScope_RefusesContradictionThatItCannotReport(t *testing.T) {
	t.Parallel()
	said := &pb.Resolution{Effect: "E1", Outcome: string(effect.Failed), Seen: "no order"}
	checked := &pb.CheckedScope{Scope: prod, Resolutions: []*pb.Resolution{said}}

	answer, err := sidecarClient{local: oldSidecar{}}.reopenScope(t.Context(), checked, "no order")
	require.NoError(t, err)
	require.Equal(t, string(lease.Rejected), answer.GetCode())
	require.Contains(t, answer.GetDetail(), "your outcome failed contradicts the stored one")
	require.Contains(t, answer.GetDetail(), "To put yours into the audit log")
}

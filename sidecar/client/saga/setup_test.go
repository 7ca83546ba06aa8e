package saga_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/saga"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// patience bounds every wait of these tests.
const patience = time.Minute

// operatorAPI passes the calls of a saga to the authority of a sidecar.
type operatorAPI struct {
	pb.ConcurrencyServiceClient // what a saga does not call

	authority *sidecartest.Authority
	listed    chan struct{}          // receives each ListLeases
	onLoss    atomic.Pointer[func()] // if set, it is called once, and that response is lost
}

// CreateReservation implements pb.ConcurrencyServiceClient.
func (o *operatorAPI) CreateReservation(_ context.Context, r *pb.CreateReservationRequest, _ ...grpc.CallOption) (*pb.CreateReservationResponse, error) {
	var a lease.Answer
	o.authority.AsOperator(func(op sidecartest.Operator) {
		a = op.Reserve(r.GetCommandId(), r.GetOn(), r.GetOwner(), r.GetLast().AsDuration())
	})
	if a.Code != lease.Done {
		rejected, _ := status.New(codes.Aborted, a.Detail).WithDetails(wire.ToAnswer(a, false, time.Time{}))
		return nil, rejected.Err()
	}
	if onLoss := o.onLoss.Swap(nil); onLoss != nil {
		(*onLoss)()
		return nil, status.Error(codes.Unavailable, "connection reset")
	}
	return &pb.CreateReservationResponse{Reservation: wire.ToReservation(a.Reservation)}, nil
}

// ReleaseReservation implements pb.ConcurrencyServiceClient.
func (o *operatorAPI) ReleaseReservation(_ context.Context, r *pb.ReleaseReservationRequest, _ ...grpc.CallOption) (*pb.ReleaseReservationResponse, error) {
	o.authority.AsOperator(func(op sidecartest.Operator) { op.ReleaseReservation(r.GetReservation()) })
	return &pb.ReleaseReservationResponse{}, nil
}

// ListLeases implements pb.ConcurrencyServiceClient.
func (o *operatorAPI) ListLeases(_ context.Context, r *pb.ListLeasesRequest, _ ...grpc.CallOption) (*pb.ListLeasesResponse, error) {
	s, err := scope.Parse(r.GetScope())
	if err != nil {
		return nil, err
	}
	out := &pb.ListLeasesResponse{}
	o.authority.AsOperator(func(op sidecartest.Operator) {
		for _, l := range op.ListLeases(s) {
			out.Leases = append(out.Leases, &pb.LeaseRow{Lease: wire.ToLease(l, time.Time{}), Alive: true})
		}
	})
	o.listed <- struct{}{}
	return out, nil
}

// reservations counts those that have not ended.
func (d domain) reservations() (n int) {
	d.sidecar.Authority.AsOperator(func(op sidecartest.Operator) { n = op.CountReservations(false) })
	return n
}

// domain is one with the real sidecar.
type domain struct {
	api     *operatorAPI
	sidecar *sidecartest.Sidecar
	saga.Domain
}

func newDomain(t sidecartest.T) domain {
	t.Helper()
	d := domain{sidecar: sidecartest.Start(t, slow())}
	d.api = &operatorAPI{authority: d.sidecar.Authority, listed: make(chan struct{}, 64)}
	c, err := client.Dial(d.sidecar.Socket)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	d.Domain = saga.Domain{Authority: d.api, Sidecar: c}
	return d
}

// slow is a session whose ttl is far longer than patience.
func slow() sidecartest.Options {
	return sidecartest.Options{Budget: sidecartest.Lasting(), Grace: time.Hour}
}

func within(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	t.Cleanup(cancel)
	return ctx
}

// holds counts what a domain's sidecar holds.
func (d domain) holds(t *testing.T) int {
	t.Helper()
	held, err := d.sidecar.Keeper.Holds(t.Context())
	require.NoError(t, err)
	return len(held)
}

package saga_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/reservation"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/client/saga"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// patience bounds every wait of these tests.
const patience = time.Minute

// operatorAPI is an authority's API for users: the real rules of reservations over
// one exclusive scope.
type operatorAPI struct {
	pb.ConcurrencyServiceClient // what a saga does not call

	mu           sync.Mutex
	reservations []reservation.Reservation
	answers      map[string]*pb.Reservation // by command
	holder       *pb.LeaseRow               // who has the scope; nil: nobody
	loses        func()                     // called instead of answering what was done; nil: it answers
	asked        chan struct{}              // a question who has the scope
}

func newOperatorAPI() *operatorAPI {
	return &operatorAPI{answers: map[string]*pb.Reservation{}, asked: make(chan struct{}, 64)}
}

// CreateReservation implements pb.ConcurrencyServiceClient.
func (p *operatorAPI) CreateReservation(_ context.Context, r *pb.CreateReservationRequest, _ ...grpc.CallOption) (*pb.CreateReservationResponse, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.answers[r.GetCommandId()] == nil {
		now := time.Now()
		made, err := reservation.Calendar{Capacity: 1, Promises: p.reservations}.Reserve(reservation.Reservation{
			ID: ulid.Make().String(), Kind: reservation.Units, On: r.GetOn(), Owner: r.GetOwner(), Units: 1,
			StartsAt: now, ExpiresAt: now.Add(r.GetLast().AsDuration()),
		}, now)
		if err != nil {
			refused, _ := status.New(codes.Aborted, "conflict").WithDetails(&pb.Answer{Reason: string(lease.ReservationConflict), Detail: err.Error()})
			return nil, refused.Err()
		}
		p.reservations = append(p.reservations, made)
		p.answers[r.GetCommandId()] = &pb.Reservation{Id: made.ID}
	}
	if p.loses != nil {
		p.loses()
		return nil, status.Error(codes.Unavailable, "connection reset")
	}
	return &pb.CreateReservationResponse{Reservation: p.answers[r.GetCommandId()]}, nil
}

// ReleaseReservation implements pb.ConcurrencyServiceClient.
func (p *operatorAPI) ReleaseReservation(_ context.Context, r *pb.ReleaseReservationRequest, _ ...grpc.CallOption) (*pb.ReleaseReservationResponse, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reservations = slices.DeleteFunc(p.reservations, func(made reservation.Reservation) bool { return made.ID == r.GetReservation() })
	return &pb.ReleaseReservationResponse{}, nil
}

// ListLeases implements pb.ConcurrencyServiceClient.
func (p *operatorAPI) ListLeases(context.Context, *pb.ListLeasesRequest, ...grpc.CallOption) (*pb.ListLeasesResponse, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked <- struct{}{}
	if p.holder == nil {
		return &pb.ListLeasesResponse{}, nil
	}
	return &pb.ListLeasesResponse{Leases: []*pb.LeaseRow{p.holder}}, nil
}

// change changes what it says from now on.
func (p *operatorAPI) change(f func(*operatorAPI)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(p)
}

func (p *operatorAPI) reserved() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.reservations)
}

// domain is one with the real sidecar.
type domain struct {
	operatorAPI *operatorAPI
	sidecar     *sidecartest.Sidecar
	saga.Domain
}

func newDomain(t sidecartest.T) domain {
	t.Helper()
	d := domain{operatorAPI: newOperatorAPI(), sidecar: sidecartest.Start(t, slow())}
	c, err := client.Dial(d.sidecar.Socket)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, c.Close()) })
	d.Domain = saga.Domain{Authority: d.operatorAPI, Sidecar: c}
	return d
}

// slow is a session whose ttl is far longer than patience.
func slow() sidecartest.Options { return sidecartest.Options{Budget: sidecartest.Lasting()} }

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

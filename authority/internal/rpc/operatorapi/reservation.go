package operatorapi

import (
	"context"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// ListReservations implements the service.
func (s *ConcurrencyService) ListReservations(ctx context.Context, r *pb.ListReservationsRequest) (*pb.ListReservationsResponse, error) {
	list, err := s.Coordinator.Reservations(ctx, callerOf(ctx), operator.ReservationQuery{
		Scope:  r.GetScope(),
		Kind:   reservation.Kind(r.GetKind()),
		Ended:  r.GetEnded(),
		Tenant: r.GetTenant(),
		Page:   toHistoryPageRequest(r),
	})
	if err != nil {
		return nil, err
	}
	out := &pb.ListReservationsResponse{NextPageToken: list.Next, Total: int32(list.Total)}
	for _, f := range list.Rows {
		out.Reservations = append(out.Reservations, wire.ToReservation(&f))
	}
	return out, nil
}

// CreateReservation implements the service. A conflict is an error with the
// answer, which names what is in the way, in its details.
func (s *ConcurrencyService) CreateReservation(ctx context.Context, r *pb.CreateReservationRequest) (*pb.CreateReservationResponse, error) {
	p, id, err := callerAndCommandID(ctx, r)
	if err != nil {
		return nil, err
	}
	a, replayed, err := s.Coordinator.CreateReservation(ctx, p, operator.ReservationRequest{
		CommandID: id,
		Kind:      reservation.Kind(r.GetKind()),
		On:        r.GetOn(),
		Units:     int(r.GetUnits()),
		Owner:     r.GetOwner(),
		Why:       r.GetWhy(),
		Cause:     reservation.Cause(r.GetCause()),
		StartsAt:  wire.FromTime(r.GetStartsAt()),
		ExpiresAt: wire.FromTime(r.GetExpiresAt()),
		For:       r.GetLast().AsDuration(),
		IsNew:     r.GetNew(),
	})
	made, err := s.reservationOrRefusal(r.GetOn(), a, replayed, err)
	if err != nil {
		return nil, err
	}
	return &pb.CreateReservationResponse{Reservation: made}, nil
}

// RenewReservation implements the service.
func (s *ConcurrencyService) RenewReservation(ctx context.Context, r *pb.RenewReservationRequest) (*pb.RenewReservationResponse, error) {
	p, id, err := callerAndCommandID(ctx, r)
	if err != nil {
		return nil, err
	}
	a, replayed, err := s.Coordinator.ExtendReservation(ctx, p, operator.Extension{
		CommandID: id,
		ID:        r.GetReservation(),
		ExpiresAt: wire.FromTime(r.GetExpiresAt()),
		By:        r.GetExtend().AsDuration(),
	})
	renewed, err := s.reservationOrRefusal(r.GetReservation(), a, replayed, err)
	if err != nil {
		return nil, err
	}
	return &pb.RenewReservationResponse{Reservation: renewed}, nil
}

// ReleaseReservation implements the service. One that has ended is answered as
// it is.
func (s *ConcurrencyService) ReleaseReservation(ctx context.Context, r *pb.ReleaseReservationRequest) (*pb.ReleaseReservationResponse, error) {
	p, id, err := callerAndCommandID(ctx, r)
	if err != nil {
		return nil, err
	}
	a, replayed, err := s.Coordinator.ReleaseReservation(ctx, p, id, r.GetReservation(), r.GetWhy())
	if a.Code == lease.AlreadyEnded {
		a.Code = lease.Done
		a.Detail = "nothing was changed: " + a.Detail
	}
	released, err := s.reservationOrRefusal(r.GetReservation(), a, replayed, err)
	if err != nil {
		return nil, err
	}
	return &pb.ReleaseReservationResponse{Reservation: released}, nil
}

func (s *ConcurrencyService) reservationOrRefusal(what string, a lease.Answer, replayed bool, err error) (*pb.Reservation, error) {
	if err != nil {
		return nil, err
	}
	if a.Code != lease.Done {
		return nil, rpc.Refusal(what, a, wire.ToAnswer(a, replayed, s.Coordinator.StoreNow()))
	}
	r := wire.ToReservation(a.Reservation)
	if r != nil {
		r.Note = a.Detail
	}
	return r, nil
}

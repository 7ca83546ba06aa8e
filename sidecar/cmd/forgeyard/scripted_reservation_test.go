package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

func (scripted) ListReservations(context.Context, *pb.ListReservationsRequest) (*pb.ListReservationsResponse, error) {
	return &pb.ListReservationsResponse{
		Total: 5,
		Reservations: []*pb.Reservation{
			{Id: "01JF8Z6M0000000000000000R4", Kind: "units", On: "acme/device:board-1", Owner: "nightly run", Units: 1, Hard: true, StartsAt: at(30), ExpiresAt: at(50), State: "pending", Why: "release tests"},
			{Id: "01JF8Z6M0000000000000000R3", Kind: "freeze", On: "acme/environment:prod-*", Owner: "person:op2", StartsAt: at(1), ExpiresAt: at(59), State: "active", Why: "no deployments until Monday"},
			{Id: "01JF8Z6M0000000000000000R2", Kind: "drain", On: "acme/device:board-2", Owner: "person:ann", StartsAt: at(2), State: "active", Cause: "unhealthy", Why: "no console since noon"},
			{Id: "01JF8Z6M0000000000000000R1", Kind: "units", On: "acme/device:board-3", Owner: "run 7", Units: 1, StartsAt: at(1), ExpiresAt: at(9), State: "consumed", Lease: "01JF8Z6M000000000000000001", EndedAt: at(3)},
			{Id: "01JF8Z6M0000000000000000R0", Kind: "units", On: "acme/device:board-3", Owner: "run 6", Units: 1, StartsAt: at(0), ExpiresAt: at(9), State: "released", EndedAt: at(1), EndedBy: "person:ann", EndDetail: "not needed"},
		},
	}, nil
}

func (scripted) CreateReservation(_ context.Context, r *pb.CreateReservationRequest) (*pb.CreateReservationResponse, error) {
	if r.GetOn() == "acme/device:taken" {
		return nil, status.Error(codes.Aborted, "acme/device:taken: reservation-conflict: no room at 2026-01-02 15:30:05 UTC beside reservation R of run 7")
	}
	made := &pb.Reservation{
		Id:        "01JF8Z6M0000000000000000R9",
		Kind:      r.GetKind(),
		On:        r.GetOn(),
		Owner:     r.GetOwner(),
		Units:     r.GetUnits(),
		Why:       r.GetWhy(),
		Cause:     r.GetCause(),
		StartsAt:  r.GetStartsAt(),
		ExpiresAt: r.GetExpiresAt(),
		State:     "pending",
	}
	return &pb.CreateReservationResponse{Reservation: made}, nil
}

func (scripted) RenewReservation(_ context.Context, r *pb.RenewReservationRequest) (*pb.RenewReservationResponse, error) {
	return &pb.RenewReservationResponse{Reservation: &pb.Reservation{Id: r.GetReservation(), Kind: "units", On: prod, ExpiresAt: r.GetExpiresAt(), State: "active"}}, nil
}

func (scripted) ReleaseReservation(_ context.Context, r *pb.ReleaseReservationRequest) (*pb.ReleaseReservationResponse, error) {
	return &pb.ReleaseReservationResponse{Reservation: &pb.Reservation{Id: "R", Kind: "drain", On: r.GetReservation(), State: "released", EndedBy: "person:ann", EndDetail: r.GetWhy()}}, nil
}

func TestRenderedReservations(t *testing.T) {
	t.Parallel()
	config := serveAuthority(t)
	for name, args := range map[string][]string{
		"reservations.txt":       {"reservations", "--ended"},
		"reservations.yaml":      {"reservations", "-o", "yaml"},
		"reserve.txt":            {"reserve", "acme/device:board-1", "--from", "2026-01-02 15:30", "--until", "2026-01-02 16:30", "--owner", "nightly run"},
		"freeze.txt":             {"freeze", "acme/environment:prod-*", "--until", "2026-01-05", "--reason", "no deployments until Monday"},
		"drain.json":             {"drain", "acme/device:board-1", "--cause", "unhealthy", "--reason", "no console", "-o", "json"},
		"undrain.txt":            {"undrain", "acme/device:board-1", "--reason", "new cable"},
		"reservations-renew.txt": {"reservations", "renew", "01JF8Z6M0000000000000000R4", "--until", "2026-01-02 18:00"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			code, out, errOut := forgeyard(t, append(append([]string{"concurrency"}, args...), "--config", config)...)
			require.Zero(t, code, errOut)
			golden(t, name, out)
		})
	}
	for text, args := range map[string][]string{
		"reservation-conflict: no room at": {"reserve", "acme/device:taken", "--for", "1h"},
		`--until "soon": must be a time`:   {"freeze", "acme/*", "--until", "soon", "--reason", "x"},
		"--reason is required":             {"unfreeze", "acme/*"},
	} {
		code, out, errOut := forgeyard(t, append(append([]string{"concurrency"}, args...), "--config", config)...)
		require.NotZero(t, code)
		require.Empty(t, out)
		require.Contains(t, errOut, text)
	}
}

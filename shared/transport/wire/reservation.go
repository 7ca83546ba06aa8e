package wire

import (
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
)

// ToReservation converts; nil stays nil. Its times are a calendar's: they travel
// as they are.
func ToReservation(r *reservation.Reservation) *pb.Reservation {
	if r == nil {
		return nil
	}
	return &pb.Reservation{
		Id:        r.ID,
		Kind:      string(r.Kind),
		On:        r.On,
		Owner:     r.Owner,
		Why:       r.Why,
		Cause:     string(r.Cause),
		Units:     int32(r.Units),
		Hard:      r.Hard,
		StartsAt:  ToTime(r.StartsAt),
		ExpiresAt: ToTime(r.ExpiresAt),
		State:     string(r.State),
		Lease:     r.Lease,
		EndedAt:   ToTime(r.EndedAt),
		EndedBy:   r.EndedBy,
		EndDetail: r.EndDetail,
		Except:    r.Exceptions(),
	}
}

func ToTakers(takers []reservation.Taker) []*pb.Taker {
	var out []*pb.Taker
	for _, t := range takers {
		out = append(out, &pb.Taker{Kind: t.Kind, Id: t.ID, Owner: t.Owner, Units: int32(t.Units), From: ToTime(t.From), Until: ToTime(t.Until), Why: t.Why})
	}
	return out
}

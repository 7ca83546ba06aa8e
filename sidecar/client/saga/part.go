package saga

import (
	"context"
	"fmt"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/refusal"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// part is one place on its way from a reservation to a hold.
type part struct {
	domain Domain
	scope  scope.Scope
	holder lease.Holder
	grace  bool
	until  boottime.Instant // the end of the reservation
	clock  clock.Clock

	request     *pb.CreateReservationRequest // that the authority may have received; nil: none
	reservation string                       // that was made of it, once that is known
	hold        *client.Hold
}

// runStep executes one step. Steps that undo others have their own timeout, because they are
// necessary after ctx has ended.
func (p *part) runStep(ctx context.Context, a Action) error {
	if a == Cancel || a == Release {
		undoing, cancel := withNamedTimeout(context.WithoutCancel(ctx), undoTimeout)
		defer cancel()
		ctx = undoing
	}
	switch a {
	case Reserve:
		return p.retryTransient(ctx, p.reserve)
	case Await:
		return p.retryTransient(ctx, p.checkScopeFree)
	case Hold:
		return p.acquireHold(ctx)
	case Cancel:
		return p.retryTransient(ctx, p.cancelReservation)
	case Release:
		return p.releaseHold(ctx)
	}
	return fmt.Errorf("%s is no action", a)
}

// reserve makes one attempt. A request without a response is retried unchanged, so that it makes
// one reservation.
func (p *part) reserve(ctx context.Context) error {
	if p.request == nil {
		p.request = &pb.CreateReservationRequest{
			CommandId: ulid.Make().String(),
			On:        p.scope.String(),
			Owner:     p.reservationOwner(),
			Why:       "taken together with scopes of other domains",
			Last:      durationpb.New(max(p.until.Sub(p.clock.Boot()), 1)), // on the authority's clock, whatever that says
		}
	}
	made, err := p.domain.Authority.CreateReservation(ctx, p.request)
	if err != nil {
		err = toClientError(err)
		if isDefiniteResponse(err) {
			p.request = nil
		}
		return err
	}
	p.reservation = made.GetReservation().GetId()
	return nil
}

// reservationOwner returns the name that refused callers see. If it is empty, the authority uses the owner
// of the token.
func (p *part) reservationOwner() string {
	if p.holder == (lease.Holder{}) {
		return ""
	}
	return string(p.holder.Kind) + ":" + p.holder.ID
}

// cancelReservation releases the reservation. If its id was lost, a retry of its request returns it.
func (p *part) cancelReservation(ctx context.Context) error {
	if p.request == nil {
		return nil
	}
	if p.reservation == "" {
		if err := p.reserve(ctx); err != nil {
			if isDefiniteResponse(err) {
				return nil
			}
			return err
		}
	}
	_, err := p.domain.Authority.ReleaseReservation(ctx, &pb.ReleaseReservationRequest{
		CommandId:   ulid.Make().String(),
		Reservation: p.reservation,
		Why:         "not all could be taken together",
	})
	return toClientError(err)
}

// checkScopeFree returns a transientError while another holder has the scope.
func (p *part) checkScopeFree(ctx context.Context) error {
	held, err := p.domain.Authority.ListLeases(ctx, &pb.ListLeasesRequest{Scope: p.scope.String()})
	if err != nil {
		return toClientError(err)
	}
	taken := 0
	for _, row := range held.GetLeases() {
		if row.GetLease().GetExclusive() {
			return p.newBusyError(row)
		}
		taken += len(row.GetLease().GetSlots())
	}
	if taken == 0 {
		return nil
	}
	policy, err := p.domain.Authority.Preview(ctx, &pb.PreviewRequest{Scopes: []string{p.scope.String()}})
	if err != nil {
		return toClientError(err)
	}
	for _, need := range policy.GetDecisions() {
		if taken+int(need.GetUnits()) > int(need.GetOf()) {
			return p.newBusyError(held.GetLeases()[0])
		}
	}
	return nil
}

func (p *part) newBusyError(row *pb.LeaseRow) error {
	l, err := wire.FromLease(row.GetLease())
	if err != nil {
		return err
	}
	return &transientError{&client.BusyError{
		Scope:  p.scope.String(),
		Waited: true,
		Cause:  string(refusal.Busy),
		Holder: lease.Summary{
			Scope:     l.Scope,
			Lease:     l.ID,
			Holder:    l.Holder,
			Node:      l.Node,
			Epoch:     l.Epoch,
			State:     l.State,
			Since:     l.AcquiredAt,
			Alive:     row.GetAlive(),
			ExpiresIn: row.GetExpiresIn().AsDuration(),
		},
	}}
}

// acquireHold never waits: other scopes would be held meanwhile.
func (p *part) acquireHold(ctx context.Context) error {
	opts := []client.Option{client.Reserved(p.reservation)}
	if p.holder != (lease.Holder{}) {
		opts = append(opts, client.As(p.holder.Kind, p.holder.ID))
	}
	if p.grace {
		opts = append(opts, client.Grace())
	}
	hold, err := p.domain.Sidecar.Acquire(ctx, p.scope, opts...)
	p.hold = hold
	return err
}

func (p *part) releaseHold(ctx context.Context) error {
	if p.hold == nil {
		return nil
	}
	_, err := p.hold.Release(ctx)
	if p.hold.LostBeforeRelease() != nil { // no work has run under it, and nothing is left behind
		return nil
	}
	return err
}

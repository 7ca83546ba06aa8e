package uplink

import (
	"context"
	"fmt"
	"time"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func (u *Uplink) FetchSet(ctx context.Context, session, nonce string, known, requests []string) (node.Set, error) {
	c, err := u.awaitConn(ctx, false)
	if err != nil {
		return node.Set{}, err
	}
	down, err := c.roundTrip(ctx, &pb.UpFrame{Body: &pb.UpFrame_FetchSet{FetchSet: &pb.FetchSet{
		Session:  session,
		Nonce:    nonce,
		Known:    known,
		Requests: requests,
	}}})
	if err != nil {
		return node.Set{}, fmt.Errorf("fetch set: %w", err)
	}
	if f := down.GetFault(); f != nil {
		return node.Set{}, fmt.Errorf("fetch set: %w", faultToError(f))
	}
	return fromSet(down.GetSet())
}

// fromSet never treats another response as an empty set: an empty set ends every hold.
func fromSet(m *pb.LeaseSet) (node.Set, error) {
	set := node.Set{Version: wire.FromVersion(m.GetVersion()), Remaining: m.GetRemaining().AsDuration(), History: m.GetHistory()}
	if lease.Code(m.GetCode()) == lease.Rejected {
		set.Refused, set.Detail = lease.Reason(m.GetReason()), m.GetDetail()
		return set, nil
	}
	if lease.Code(m.GetCode()) != lease.Done {
		return set, fmt.Errorf("fetch set: %w", errUnexpectedResponse)
	}
	for _, l := range m.GetLeases() {
		parsed, err := wire.FromLease(l)
		if err != nil {
			return set, fmt.Errorf("fetch set: %w", err)
		}
		own := time.Duration(-1)
		if l.GetMaxRemaining() != nil {
			own = l.GetMaxRemaining().AsDuration()
		}
		set.Leases = append(set.Leases, node.SetLease{Lease: parsed, OwnRemaining: own, SupersededFor: l.GetSupersedeRemaining().AsDuration()})
	}
	for _, e := range m.GetEnded() {
		parsed, err := wire.FromLease(e.GetLease())
		if err != nil {
			return set, fmt.Errorf("fetch set: %w", err)
		}
		successor, err := wire.FromSummary(e.GetSuccessor())
		if err != nil {
			return set, fmt.Errorf("fetch set: %w", err)
		}
		set.Ended = append(set.Ended, node.Ended{Lease: parsed, Successor: successor})
	}
	for _, l := range m.GetOwed() {
		parsed, err := wire.FromLease(l)
		if err != nil {
			return set, fmt.Errorf("fetch set: %w", err)
		}
		set.Owed = append(set.Owed, parsed)
	}
	for _, w := range m.GetWaiting() {
		position, err := fromWaiting(w)
		if err != nil {
			return set, fmt.Errorf("fetch set: %w", err)
		}
		set.Waiting = append(set.Waiting, position)
	}
	return set, nil
}

func (u *Uplink) Waiting(ctx context.Context, request string) (node.QueueStatus, error) {
	down, err := u.sendQuery(ctx, &pb.UpFrame{Body: &pb.UpFrame_Waiting{Waiting: &pb.WaitingQuery{Request: request}}})
	if err != nil {
		return node.QueueStatus{}, fmt.Errorf("ask who goes first: %w", err)
	}
	if down.GetWaiting() == nil {
		return node.QueueStatus{}, fmt.Errorf("ask who goes first: %w", unexpectedResponseError(down))
	}
	return fromWaiting(down.GetWaiting())
}

func fromWaiting(m *pb.Waiting) (node.QueueStatus, error) {
	out := node.QueueStatus{
		State:   waitqueue.State(m.GetState()),
		Reason:  lease.Reason(m.GetReason()),
		Detail:  m.GetDetail(),
		Site:    m.GetSite(),
		Request: m.GetRequest(), Position: int(m.GetPosition()), Parked: m.GetParked(), ParkedFor: lease.Reason(m.GetParkedReason()),

		BlockID:  m.GetBlockId(),
		Forecast: m.GetForecast(),
		Usual:    m.GetUsualDuration().AsDuration()}
	for _, text := range m.GetScopes() {
		s, err := scope.Parse(text)
		if err != nil {
			return out, fmt.Errorf("request %s: %w", m.GetRequest(), err)
		}
		out.Scopes = append(out.Scopes, s)
	}
	var err error
	if out.HeldBy, err = wire.FromSummary(m.GetHeldBy()); err != nil {
		return out, fmt.Errorf("request %s: %w", m.GetRequest(), err)
	}
	for _, a := range m.GetAhead() {
		s, err := scope.Parse(a.GetScope())
		if err != nil {
			return out, fmt.Errorf("request %s: %w", m.GetRequest(), err)
		}
		out.Ahead = append(out.Ahead, ownership.Ahead{
			Request:  a.GetRequest(),
			Holder:   wire.FromHolder(a.GetHolder()),
			Scope:    s,
			Since:    wire.FromTime(a.GetSince()),
			Priority: int(a.GetPriority()),
			Why:      a.GetWhy(),
			Origin:   wire.FromOrigin(a.GetOrigin()),
		})
	}
	return out, nil
}

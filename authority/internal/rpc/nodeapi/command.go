package nodeapi

import (
	"cmp"
	"context"
	"strings"

	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/ability"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/wire"
)

func (s *stream) handleCommand(ctx context.Context, c *pb.Command) *pb.DownFrame {
	if err := s.checkOwnSession(c.GetSession(), c.GetNonce()); err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return s.answerFrame(s.runCommand(ctx, c))
}

func (s *stream) answerFrame(a lease.Answer, replayed bool, err error) *pb.DownFrame {
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Answer{Answer: wire.ToAnswer(a, replayed, s.service.Coordinator.StoreNow())}}
}

func toNodeRequest(c *pb.Command) nodes.Request {
	return nodes.Request{CommandID: c.GetCommandId(), Session: c.GetSession(), Nonce: c.GetNonce()}
}

func toLeaseRef(c *pb.Command, r *pb.LeaseRef) nodes.Ref {
	return nodes.Ref{Request: toNodeRequest(c), Scope: r.GetScope(), Lease: r.GetLease(), Epoch: epoch.Epoch(r.GetEpoch())}
}

// isInlineCommand reports whether c is an acquire, a claim, a release or a report. These are planned in the
// read loop, so they keep their order and need no goroutine.
func isInlineCommand(c *pb.Command) bool {
	return c.GetAcquire() != nil || c.GetClaim() != nil || c.GetRelease() != nil || c.GetReportUses() != nil
}

func (s *stream) planInlineCommand(f *pb.UpFrame) (nodes.Plan, error) {
	c, coord := f.GetCommand(), s.service.Coordinator
	if err := cmp.Or(ability.Receive(ability.Authority, f), s.checkOwnSession(c.GetSession(), c.GetNonce())); err != nil {
		return nodes.Plan{}, err
	}
	if claim := c.GetClaim(); claim != nil {
		return coord.PlanClaim(s.caller(), toLeaseRef(c, claim)), nil
	}
	if release := c.GetRelease(); release != nil {
		e, err := fromRelease(release)
		return coord.PlanRelease(s.caller(), toLeaseRef(c, release.GetLease()), e), err
	}
	if report := c.GetReportUses(); report != nil {
		uses, err := fromUses(report.GetUses()...)
		return coord.PlanReport(s.caller(), toNodeRequest(c), uses), err
	}
	acquisition := fromAcquire(toNodeRequest(c), c.GetAcquire())
	//lint:ignore SA1019 the field was released, so it is still served
	for _, g := range c.GetAcquire().GetGivesUp() {
		end, err := fromRelease(g)
		if err != nil {
			return nodes.Plan{}, err
		}
		acquisition.GivesUp = append(acquisition.GivesUp, nodes.GiveUp{Ref: toLeaseRef(c, g.GetLease()), Ending: end})
	}
	return coord.PlanAcquire(s.caller(), acquisition), nil
}

// runCommand executes a command that is not inline.
func (s *stream) runCommand(ctx context.Context, c *pb.Command) (lease.Answer, bool, error) {
	coord, caller, request := s.service.Coordinator, s.caller(), toNodeRequest(c)
	ref := func(r *pb.LeaseRef) nodes.Ref { return toLeaseRef(c, r) }
	switch a := c.GetAction().(type) {
	case *pb.Command_Cancel:
		return coord.Cancel(ctx, caller, request, a.Cancel.GetRequest(), a.Cancel.GetScopes())
	case *pb.Command_Reclaim:
		return coord.Reclaim(ctx, caller, ref(a.Reclaim))
	case *pb.Command_ReclaimLostGrant:
		return s.reclaimLostGrant(ctx, request, a.ReclaimLostGrant)
	case *pb.Command_ConvertUse:
		uses, err := fromUses(a.ConvertUse.GetUse())
		if err != nil {
			return lease.Answer{}, false, err
		}
		return coord.Convert(ctx, caller, ref(a.ConvertUse.GetDelegation()), uses[0])
	case *pb.Command_Renew:
		//lint:ignore SA1019 the field was released, so it is still served
		return coord.Renew(ctx, caller, ref(a.Renew.GetLease()), a.Renew.GetExtend().AsDuration())
	case *pb.Command_Cleaned:
		e, err := fromRelease(a.Cleaned.GetRelease())
		if err != nil {
			return lease.Answer{}, false, err
		}
		return coord.Cleaned(ctx, caller, ref(a.Cleaned.GetRelease().GetLease()), e, a.Cleaned.GetFailed())
	case *pb.Command_Account:
		q, err := fromQuiescence(a.Account.GetUnknownEffects(), a.Account.GetLeft())
		if err != nil {
			return lease.Answer{}, false, err
		}
		return coord.Account(ctx, caller, ref(a.Account.GetLease()), q)
	case *pb.Command_Result:
		return coord.RecordResult(ctx, caller, ref(a.Result.GetLease()), a.Result.GetOrdinal(), a.Result.GetResetFailed())
	case *pb.Command_Resolve:
		return coord.Resolve(ctx, caller, ref(a.Resolve.GetLease()), coordinator.Finding{
			Resolutions: wire.FromResolutions(a.Resolve.GetResolutions()), Reopen: a.Resolve.GetReopen(), Seen: a.Resolve.GetSeen(),
		})
	case *pb.Command_GiveBack:
		return coord.GiveBack(ctx, caller, request, a.GiveBack.GetScope(), a.GiveBack.GetLineage())
	case *pb.Command_DrainDevice:
		return coord.DrainDevice(ctx, caller, ref(a.DrainDevice.GetLease()), a.DrainDevice.GetReason())
	case *pb.Command_Close:
		return coord.CloseAndReport(ctx, caller, request, epoch.Generation(a.Close.GetNothingLeftIn()))
	}
	return lease.Answer{}, false, &input.Error{Field: "action", Problem: "must be given"}
}

func (s *stream) reclaimLostGrant(ctx context.Context, r nodes.Request, m *pb.LostGrant) (lease.Answer, bool, error) {
	held, err := wire.FromLease(m.GetLease())
	if err != nil {
		return lease.Answer{}, false, &input.Error{Field: "lease", Problem: err.Error()}
	}
	held.Ordinal = m.GetOrdinal()
	return s.service.Coordinator.ReclaimLostGrant(ctx, s.caller(), r, held, m.GetReservation(), m.GetReceipt())
}

func fromAcquire(r nodes.Request, m *pb.Acquire) nodes.Acquisition {
	out := nodes.Acquisition{
		Request: r, ID: cmp.Or(m.GetRequest(), m.GetLeaseId()), Holder: wire.FromHolder(m.GetHolder()), Purpose: lease.Purpose(m.GetPurpose()),
		Wait: m.GetWait().AsDuration(), Waited: m.GetWaited().AsDuration(), Patient: m.GetPatient(), Mode: lease.Mode(m.GetMode()), Priority: int(m.GetPriority()),
		Ordinal: m.GetOrdinal(), Lineage: m.GetLineage(), Operation: lease.Operation(m.GetOperation()), Heir: m.GetHeir(), Live: m.GetLive(),
		KeepFor: m.GetKeepFor().AsDuration(), IfKept: m.GetIfKept(), Confined: m.GetConfined(), Enclosed: m.GetEnclosed(), FormerRequest: m.GetFormerRequest(), MissedTurn: m.GetMissedTurn(),
		Override: strings.TrimSpace(m.GetOverrideFreeze()), Origin: lease.Origin{Link: m.GetLink(), By: m.GetBy()}, Any: m.GetAny(),
		Asks: []nodes.Ask{{
			Scope: m.GetScope(), Units: int(m.GetUnits()), Lease: m.GetLeaseId(), Expected: (*epoch.Epoch)(m.ExpectedVersion), Reservation: m.GetReservation(),
		}},
	}
	for _, a := range m.GetMore() {
		out.Asks = append(out.Asks, nodes.Ask{
			Scope: a.GetScope(), Units: int(a.GetUnits()), Lease: a.GetLeaseId(), Expected: (*epoch.Epoch)(a.ExpectedVersion), Reservation: a.GetReservation(),
		})
	}
	return out
}

func fromRelease(m *pb.Release) (nodes.Ending, error) {
	q, err := fromQuiescence(m.GetUnknownEffects(), m.GetLeft())
	q.Partial = m.GetPartial()
	return nodes.Ending{
		Why: lease.EndReason(m.GetWhy()), Quiescence: q, Succeeded: m.GetSucceeded(), HandOnTo: m.GetHandOnTo(), KeepFor: m.GetKeepFor().AsDuration(),
		Unfenced: m.GetUnfenced(), Delegation: lease.DelegationRequest{LeaseID: m.GetDelegation(), Uses: int(m.GetDelegatedUses())},
	}, err
}

func fromUses(all ...*pb.Use) (uses []lease.Use, err error) {
	uses = make([]lease.Use, len(all))
	for i, m := range all {
		if uses[i], err = wire.FromUse(m); err != nil {
			return nil, input.ScopeError("scope", m.GetLease().GetScope(), err)
		}
	}
	return uses, nil
}

func fromQuiescence(unknown int32, left []*pb.Effect) (lease.Quiescence, error) {
	effects, err := fromEffects("left", left)
	return lease.Quiescence{Unknown: int(unknown), Left: effects}, err
}

// fromEffects reports a malformed effect as an input error in field.
func fromEffects(field string, m []*pb.Effect) ([]effect.Effect, error) {
	effects, err := wire.FromEffects(m)
	if err != nil {
		return nil, &input.Error{Field: field, Problem: err.Error()}
	}
	return effects, nil
}

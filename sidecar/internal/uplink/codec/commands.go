package codec

import (
	"cmp"
	"fmt"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/node"
)

// EncodeCommand returns a command of the node nodeName as the wire carries it.
func EncodeCommand(c node.Command, nodeName string) ([]byte, error) {
	m, err := ToCommand(c, nodeName)
	if err != nil {
		return nil, err
	}
	return proto.Marshal(m)
}

// DecodeAnswer reads the response to a command.
func DecodeAnswer(encoded []byte) (lease.Answer, error) {
	var m pb.Answer
	if err := proto.Unmarshal(encoded, &m); err != nil {
		return lease.Answer{}, fmt.Errorf("decode response: %w", err)
	}
	return wire.FromAnswer(&m)
}

// ToCommand rejects a command without a known action. Sent as anything else, it would make a change
// that nobody has requested.
func ToCommand(c node.Command, nodeName string) (*pb.Command, error) {
	out := &pb.Command{CommandId: c.ID, Session: c.Session, Nonce: c.Nonce}
	switch {
	case c.Acquire != nil:
		out.Action = &pb.Command_Acquire{Acquire: toAcquire(*c.Acquire)}
	case c.Cancel != nil:
		out.Action = &pb.Command_Cancel{Cancel: toCancel(*c.Cancel)}
	case c.Claim != nil:
		out.Action = &pb.Command_Claim{Claim: ToRef(*c.Claim)}
	case c.Reclaim != nil && c.Reclaim.Lost != nil:
		out.Action = &pb.Command_ReclaimLostGrant{ReclaimLostGrant: toLostGrant(c.Reclaim.Lost)}
	case c.Reclaim != nil:
		out.Action = &pb.Command_Reclaim{Reclaim: ToRef(c.Reclaim.LeaseRef)}
	case c.Release != nil:
		out.Action = &pb.Command_Release{Release: toRelease(*c.Release, nodeName)}
	case c.Cleaned != nil:
		out.Action = &pb.Command_Cleaned{Cleaned: &pb.Cleaned{Release: toRelease(c.Cleaned.ReleaseCommand, nodeName), Failed: c.Cleaned.Failed}}
	case c.Account != nil:
		out.Action = &pb.Command_Account{Account: &pb.Account{
			Lease:          ToRef(c.Account.LeaseRef),
			UnknownEffects: int32(c.Account.Unknown),
			Left:           wire.ToEffects(c.Account.Left, nodeName),
			Interrupted:    c.Account.Interrupted,
			FromCli:        c.Account.IsJob,
		}}
	case c.Result != nil:
		out.Action = &pb.Command_Result{Result: toLeaseResult(*c.Result)}
	case c.Resolve != nil:
		out.Action = &pb.Command_Resolve{Resolve: &pb.Resolve{
			Lease:       ToRef(c.Resolve.LeaseRef),
			Resolutions: wire.ToResolutions(c.Resolve.Resolutions),
			Reopen:      c.Resolve.Reopen,
			Seen:        c.Resolve.Seen,
			User:        c.Resolve.User,
		}}
	case c.GiveBack != nil:
		out.Action = &pb.Command_GiveBack{GiveBack: &pb.GiveBack{Scope: c.GiveBack.Scope.String(), Lineage: c.GiveBack.Lineage}}
	case c.Drain != nil:
		out.Action = &pb.Command_DrainDevice{DrainDevice: &pb.DrainDevice{Lease: ToRef(c.Drain.LeaseRef), Reason: c.Drain.Reason}}
	case c.Convert != nil:
		out.Action = &pb.Command_ConvertUse{ConvertUse: &pb.ConvertUse{Delegation: ToRef(c.Convert.LeaseRef), Use: wire.ToUse(c.Convert.Use)}}
	case c.Report != nil:
		out.Action = &pb.Command_ReportUses{ReportUses: toReportUses(c.Report.Uses)}
	case c.Close:
		out.Action = &pb.Command_Close{Close: &pb.CloseSession{NothingLeftIn: uint64(c.NothingLeftIn)}}
	default:
		return nil, &node.MalformedError{Detail: "command " + c.ID + ": has no action that the uplink knows, and was not sent"}
	}
	return out, nil
}

func toRelease(r node.ReleaseCommand, nodeName string) *pb.Release {
	out := &pb.Release{
		Lease:          ToRef(r.LeaseRef),
		Why:            string(r.Why),
		UnknownEffects: int32(r.Unknown),
		Left:           wire.ToEffects(r.Left, nodeName),
		Partial:        r.Partial,
		Succeeded:      r.Succeeded,
		HandOnTo:       r.HandOnTo,
		KeepFor:        optionalDuration(r.KeepFor),
		Unfenced:       r.Unfenced,
		Delegation:     r.Delegation.LeaseID,
		DelegatedUses:  uint32(r.Delegation.Uses),
		Result:         string(r.Result.Status),
		ExitCode:       int32(r.Result.ExitCode),
		Interruption:   string(r.Result.Interruption),
		Interrupted:    r.Interrupted,
		FromCli:        r.IsJob,
		SentNoWrite:    r.SentNoWrite,
	}
	if r.SentWrites.Known {
		out.SentWrites = new(r.SentWrites.N)
	}
	return out
}

func toLeaseResult(r node.ResultCommand) *pb.LeaseResult {
	out := &pb.LeaseResult{
		Lease:       ToRef(r.LeaseRef),
		Ordinal:     r.Ordinal,
		ResetFailed: r.ResetFailed,
		Interrupted: r.Interrupted,
		FromCli:     r.IsJob,
		Survivors:   r.Survivors,
	}
	if r.PlannedEndIn != nil {
		out.PlannedEndIn = durationpb.New(*r.PlannedEndIn)
	}
	return out
}

func toReportUses(uses []lease.Use) *pb.ReportUses {
	out := &pb.ReportUses{}
	for _, u := range uses {
		out.Uses = append(out.Uses, wire.ToUse(u))
	}
	return out
}

func toAcquire(c node.AcquireCommand) *pb.Acquire {
	first := c.LeaseRequests[0]
	out := &pb.Acquire{
		Request:         c.Request,
		Scope:           first.Scope.String(),
		Units:           int32(first.Units),
		LeaseId:         first.Lease,
		ExpectedVersion: (*uint64)(first.Expected),
		Holder:          wire.ToHolder(c.Holder),
		Purpose:         string(cmp.Or(c.Purpose, lease.Work)),
		Patient:         c.Patient,
		Mode:            string(c.Mode),
		Priority:        int32(c.Priority),
		Ordinal:         c.Ordinal,
		Lineage:         c.Lineage,
		Operation:       string(c.Operation),
		Heir:            c.Heir,
		Live:            c.Live,
		Covered:         c.Covered,
		Reservation:     first.Reservation,
		OverrideFreeze:  c.Override,
		Link:            c.Origin.Link,
		By:              c.Origin.By,
		Wait:            optionalDuration(c.Wait),
		KeepFor:         optionalDuration(c.KeepFor),
		IfKept:          c.IfKept,
		Confined:        c.Confined,
		OneJob:          c.OneJob,
		FormerRequest:   c.FormerRequest,
		MissedTurn:      c.MissedTurn,
		Any:             c.Selectors(),
		Enclosed:        c.Enclosed,
		CheckFor:        toCheckedJob(c.CheckFor),
		Options:         wire.ToRequestOptions(c.Options),
	}
	if c.Waited > 0 {
		out.Waited = durationpb.New(c.Waited)
	}
	for _, s := range c.HeldDevices {
		out.HeldDevices = append(out.HeldDevices, s.String())
	}
	for _, a := range c.LeaseRequests[1:] {
		out.More = append(out.More, &pb.Ask{
			Scope:           a.Scope.String(),
			Units:           int32(a.Units),
			LeaseId:         a.Lease,
			ExpectedVersion: (*uint64)(a.Expected),
			Reservation:     a.Reservation,
		})
	}
	return out
}

// optionalDuration omits a duration of 0. A field that is present needs its ability, whatever its
// value.
func optionalDuration(d time.Duration) *durationpb.Duration {
	if d <= 0 {
		return nil
	}
	return durationpb.New(d)
}

func toCancel(c node.CancelCommand) *pb.Cancel {
	out := &pb.Cancel{Request: c.Request}
	for _, s := range c.Scopes {
		out.Scopes = append(out.Scopes, s.String())
	}
	return out
}

func ToRef(r node.LeaseRef) *pb.LeaseRef {
	return &pb.LeaseRef{Scope: r.Scope.String(), Lease: r.Lease, Epoch: r.Epoch}
}

func toLostGrant(g *node.SealedGrant) *pb.LostGrant {
	return &pb.LostGrant{Lease: wire.ToLease(g.Lease, g.Lease.AcquiredAt), Receipt: g.Receipt, Ordinal: g.Lease.Ordinal, Reservation: g.Reservation}
}

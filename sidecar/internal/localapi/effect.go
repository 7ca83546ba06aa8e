package localapi

import (
	"context"
	"errors"
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/declared"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Declared is what the server needs for effects that no proxy sees.
type Declared interface {
	Begin(ctx context.Context, a declared.Declaration) (effect.Effect, error)
	Finish(f declared.OutcomeReport) (effect.Effect, error)
	Abandon(id string)
	RejectEnded(a declared.Declaration, mayUse func(uid uint32) bool) *gate.Refusal
}

func (v *service) BeginEffect(ctx context.Context, r *pb.BeginEffectRequest) (*pb.BeginEffectResponse, error) {
	key, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if err != nil {
		return nil, toStatus(v.rejectEndedEffect(ctx, key, r, err))
	}
	peer, err := peerFromContext(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	by, err := parseBinding(peer, &pb.HoldRequest{Pid: r.GetPid()})
	if err != nil {
		return nil, toStatus(err)
	}
	if err := checkCommandID(r.GetCommandId()); err != nil {
		return nil, toStatus(err)
	}
	if err := v.s.restartSilenceCount(ctx, held); err != nil {
		return nil, toStatus(err)
	}
	var kill func()
	if r.GetSupervised() && peer.showsCommand() {
		by = withSupervision(by)
		kill = v.s.newEffectKiller(by, held.Term)
	}
	command := findPausedCommand(held, by)
	e, err := v.s.cfg.Declared.Begin(ctx, declared.Declaration{
		CommandID: r.GetCommandId(),
		Lease:     held.Term.Lease,
		Kill:      kill,
		PartOf:    command,
		Hold:      key,
		UID:       held.UID,
		Provider:  r.GetProvider(),
		Operation: r.GetOperation(),
		Key:       r.GetKey(),
		Safety:    effect.Safety(r.GetRetrySafety()),
		Content:   r.GetContent(),
		Trace:     tracing.Parent(ctx),
	})
	if err != nil {
		return nil, toStatus(err)
	}
	if e.State == effect.Started {
		if err := v.s.watchEffect(key, held.UID, e, by); err != nil {
			return nil, toStatus(err)
		}
	}
	return &pb.BeginEffectResponse{Effect: v.toHolderEffect(e, held.Term), Token: effect.Token(e.ID, effect.TokenLength), Pauses: command != ""}, nil
}

// findPausedCommand returns the command of a hold if that is paused in an outage, and process is a part of it.
func findPausedCommand(held node.Held, process node.Binding) string {
	if held.Term.PausedCommand == "" {
		return ""
	}
	ancestry := toNodeProcesses(observe.Process(process.Process).Ancestry())
	for i := 1; i < len(ancestry); i++ {
		isSpared := held.Binding.Spares(ancestry[i-1].ProcessID())
		if ancestry[i] == held.Binding.Process && !isSpared {
			return held.Term.PausedCommand
		}
	}
	return ""
}

// watchEffect ends an effect with its process. The hold of a supervised one waits for its command, also
// after a restart. If that cannot be stored, the effect has failed, and its command must not start.
func (s *Server) watchEffect(key ownership.Key, uid uint32, e effect.Effect, by node.Binding) error {
	if by.Supervised {
		by.Work = e.Operation
		track := node.Track{Hold: key, Tree: node.ProcessTree{Supervisor: by, Variable: effectVariable(e.ID)}}
		if err := s.cfg.Keeper.TrackProcesses(s.root, track); err != nil {
			_, finishErr := s.cfg.Declared.Finish(declared.OutcomeReport{Effect: e.ID, UID: uid, Outcome: effect.Failed, Reason: "it was not started"})
			return errors.Join(err, finishErr, s.untrackEffect(key, e.ID))
		}
	}
	s.onProcessExit(by, func() { s.cfg.Declared.Abandon(e.ID) })
	return nil
}

// untrackEffect does nothing for an effect that is not supervised, or whose hold has ended.
func (s *Server) untrackEffect(key ownership.Key, id string) error {
	err := s.cfg.Keeper.TrackProcesses(s.root, node.Track{Hold: key, Tree: node.ProcessTree{Variable: effectVariable(id)}, Ended: true})
	if errors.Is(err, node.ErrNoHold) {
		return nil
	}
	return err
}

// toHolderEffect converts an effect for the job that has the hold t. A shared holder learns no epoch.
func (v *service) toHolderEffect(e effect.Effect, t ownership.Term) *pb.Effect {
	if t.Grant.Shared {
		e.Epoch = 0
	}
	return wire.ToEffect(e, v.s.cfg.Node)
}

// effectVariable returns the entry that `forgeyard effect` gives to its command.
func effectVariable(id string) string { return "FORGEYARD_EFFECT=" + id }

// FinishEffect implements pb.LocalServiceServer. The hold may have ended by now.
func (v *service) FinishEffect(ctx context.Context, r *pb.FinishEffectRequest) (*pb.FinishEffectResponse, error) {
	peer, err := peerFromContext(ctx)
	if err != nil {
		return nil, toStatus(err)
	}
	key, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if errors.Is(err, node.ErrNoHold) {
		var ended *node.EndedHold
		if ended, err = v.findEndedHold(ctx, key); err == nil {
			held.Term.Lease = ended.Terms[0].Lease
			held.Term.Grant.Shared = ended.Terms[0].Shared
		}
	}
	if err != nil && !errors.Is(err, node.ErrNoHold) {
		return nil, toStatus(err)
	}
	e, err := v.s.cfg.Declared.Finish(declared.OutcomeReport{
		Effect:  r.GetEffect(),
		UID:     peer.UID,
		Lease:   held.Term.Lease,
		Outcome: effect.State(r.GetOutcome()),
		Reason:  r.GetReason(),
	})
	if err == nil {
		err = v.s.untrackEffect(key, e.ID)
	}
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.FinishEffectResponse{Effect: v.toHolderEffect(e, held.Term)}, nil
}

// refusalToEvent converts a rejection by the gate to the last event of a request.
func refusalToEvent(r *gate.Refusal) *pb.HoldEvent {
	out := &pb.HoldEvent{Lease: r.Term.Lease, Epoch: uint64(r.Term.Token()), State: string(r.Term.State), Reason: string(r.Code), Detail: r.Detail}
	out.Cause = r.Term.Cause
	if !r.Term.Scope.IsZero() {
		out.Scope = r.Term.Scope.String()
	}
	return out
}

// rejectEndedEffect records an effect whose hold has ended, and adds that end to notFound. It returns any
// other error as it is. The status stays that of an unknown key.
func (v *service) rejectEndedEffect(ctx context.Context, key ownership.Key, r *pb.BeginEffectRequest, notFound error) error {
	if !errors.Is(notFound, node.ErrNoHold) {
		return notFound
	}
	peer, err := peerFromContext(ctx)
	if err != nil {
		return err
	}
	ended := v.s.cfg.Declared.RejectEnded(declared.Declaration{Hold: key, Provider: r.GetProvider(), Operation: r.GetOperation()}, peer.canUseHoldOf)
	if ended == nil {
		return notFound
	}
	return fmt.Errorf("%w: %s", notFound, ended.Detail)
}

// withoutGatedGrace returns the notice for a watcher that has not asked for the grace. Nothing pauses that
// watcher, so it must stop at the hard deadline.
func withoutGatedGrace(n node.Notice) node.Notice {
	strip := func(t ownership.Term) ownership.Term {
		if t.PausedCommand == "" {
			t.GraceUntil = 0
		}
		return t
	}
	more := n.More
	n.Term, n.More = strip(n.Term), nil
	for _, t := range more {
		n.More = append(n.More, strip(t))
	}
	return n
}

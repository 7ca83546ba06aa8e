package localapi

import (
	"context"
	"fmt"
	"unicode/utf8"

	"google.golang.org/protobuf/types/known/durationpb"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/boottime"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// This file has the calls that change what a hold is bound to.

// Work implements pb.HoldServiceServer. The binding of the hold carries the work, also over a
// restart of the sidecar.
func (v *service) Work(ctx context.Context, r *pb.WorkRequest) (*pb.WorkResponse, error) {
	key, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if err != nil {
		return nil, toStatus(err)
	}
	if period := r.GetPausedFor(); period != 0 {
		v.s.cfg.Keeper.ReportPaused(key, boottime.Instant(period))
		return &pb.WorkResponse{}, nil
	}
	if r.GetRemoteEnded() {
		v.s.cfg.Keeper.ReportRemoteEnd(key)
		return &pb.WorkResponse{}, nil
	}
	if text := r.GetWork(); len(text) > lease.MaxName || !utf8.ValidString(text) {
		return nil, toStatus(&inputError{"work", text, fmt.Sprintf("must be a text of at most %d bytes", lease.MaxName)})
	}
	if r.GetWork() != "" && held.Binding.Detach == 0 {
		if err := v.s.awaitVerdictBeforeWork(ctx, held); err != nil {
			return nil, toStatus(err)
		}
	}
	if err := v.s.checkStep(ctx, held, effect.Step(r.GetStep())); err != nil {
		return nil, toStatus(err)
	}
	err = v.s.changeBinding(ctx, key, held.UID, func(b node.Binding) (node.Binding, error) { return withWork(ctx, b, r) })
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.WorkResponse{}, nil
}

// withWork returns the binding that has the work of a request.
func withWork(ctx context.Context, b node.Binding, r *pb.WorkRequest) (node.Binding, error) {
	if b.Detach > 0 {
		return b, &inputError{"hold_key", "", "must be of a hold that ends with its caller; this one is bound to a time"}
	}
	peer, err := peerFromContext(ctx)
	if err != nil {
		return b, err
	}
	b.Work = r.GetWork()
	b.Step = effect.Step(r.GetStep())
	b.Remote = b.Work != "" && (b.Remote || r.GetRemote())
	if b.Stream {
		b = newStreamBinding(peer, b)
	}
	isBoundToClient := b.Stream || (b.PID == peer.PID && !peer.IsRelay)
	switch supervised := r.GetSupervised() && b.Work != ""; {
	case supervised && !isBoundToClient:
		return b, &inputError{"supervised", "true", "must come from the process that the hold is bound to"}
	case !supervised:
		b.Supervised, b.Spared = false, ""
	case !b.Supervised: // a late retry must not spare the command
		b = withSupervision(b)
	}
	b.Ancestors = ""
	b.Pausable = b.Supervised && r.GetPausable() && !b.Remote
	if b.Pausable {
		b.Ancestors = formatAncestors(ancestryFromContext(ctx))
	}
	return b, nil
}

// changeBinding keeps two calls for one hold from undoing each other. After a restart of the sidecar, a client
// attaches its stream again while its other calls are retried.
func (s *Server) changeBinding(ctx context.Context, key ownership.Key, uid uint32, change func(node.Binding) (node.Binding, error)) error {
	lock := &s.bindingLocks[key[0]]
	lock.Lock()
	defer lock.Unlock()
	held, err := s.cfg.Keeper.Held(ctx, key)
	if err != nil {
		return err
	}
	b, err := change(held.Binding)
	if err != nil {
		return err
	}
	return s.cfg.Keeper.Reattach(ctx, key, uid, b)
}

// newStreamBinding returns the binding to a stream. Work names its caller, which may be paused while the
// sidecar restarts.
func newStreamBinding(peer Peer, before node.Binding) node.Binding {
	b := node.Binding{
		Stream:           true,
		Relayed:          peer.IsRelay,
		Work:             before.Work,
		Step:             before.Step,
		Remote:           before.Remote,
		Client:           before.Client,
		SilenceNeedsFree: before.SilenceNeedsFree,
	}
	if b.Work != "" && peer.showsCommand() {
		b.Process = node.Process(peer.Process)
	}
	if b.Process == before.Process { // another process has other children
		b.Supervised, b.Spared = before.Supervised, before.Spared
		b.Pausable, b.Ancestors = before.Pausable, before.Ancestors
	}
	return b
}

// awaitVerdictBeforeWork delays new work while a hold that has asked for the grace is not confirmed. The work
// would cancel the grace, and the hold would be lost.
func (s *Server) awaitVerdictBeforeWork(ctx context.Context, held node.Held) error {
	isWaiting := held.Term.State == ownership.Uncertain && held.Term.GraceUntil != 0
	if !isWaiting || held.Binding.Work != "" {
		return nil
	}
	_ = s.cfg.AwaitVerdict(ctx, held.Term.Key) // the keeper rejects work for a lost hold
	return ctx.Err()
}

func (v *service) Detach(ctx context.Context, r *pb.DetachRequest) (*pb.DetachResponse, error) {
	key, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if err != nil {
		return nil, toStatus(err)
	}
	b, err := parseBinding(Peer{}, &pb.HoldRequest{Detach: durationpb.New(r.GetDetach().AsDuration())})
	if err != nil {
		return nil, toStatus(err)
	}
	defer v.s.watchJob(key) // the time of a slow disk does not count for the first renewal
	b.WatchedPID, b.WatchedStart = held.Binding.WatchedPID, held.Binding.WatchedStart
	b.Steps = held.Binding.Steps
	if r.GetJobPid() != 0 {
		b.Steps = findJobSteps(ctx, held.Job, r.GetJobPid())
	}
	if r.GetPid() != 0 {
		process, err := findProcessToWatch(ctx, int(r.GetPid()))
		if err != nil {
			return nil, toStatus(err)
		}
		b.WatchedPID, b.WatchedStart = process.PID, process.StartTime
		defer v.s.watchDetached(key, b) // also after an error, because the binding may be in force
	}
	err = v.s.changeBinding(ctx, key, held.UID, func(before node.Binding) (node.Binding, error) {
		return withRenewerOf(b, before), checkDetachable(before)
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.DetachResponse{}, nil
}

func checkDetachable(b node.Binding) error {
	if b.Work != "" || b.PID != 0 {
		return &inputError{"hold_key", "", "must be of a hold that is bound to a stream or a time, and that has no work"}
	}
	return nil
}

// findProcessToWatch also accepts an ancestor of another user: a runner often is root, and its jobs are not.
func findProcessToWatch(ctx context.Context, pid int) (observe.Process, error) {
	peer, err := peerFromContext(ctx)
	if err != nil {
		return observe.Process{}, err
	}
	named, _ := translateCallerPID(peer.PID, pid) // newProcessBinding gives the reason
	for _, ancestor := range peer.Ancestry() {
		if ancestor.PID == named {
			return ancestor, nil
		}
	}
	b, err := newProcessBinding(peer, pid)
	return observe.Process(b.Process), err
}

// watchDetached abandons a detached hold when the process that b watches ends, unless the hold watches
// another one by then.
func (s *Server) watchDetached(key ownership.Key, b node.Binding) {
	if b.WatchedPID == 0 {
		return
	}
	ctx, cancel := context.WithCancel(s.root)
	notices, err := s.cfg.Keeper.Watch(ctx, key)
	if err != nil { // the hold has ended, or the sidecar stops
		cancel()
		return
	}
	go func() { // a runner can outlive thousands of holds
		defer cancel()
		for range notices {
		}
	}()
	go func() {
		defer cancel()
		if observe.Process(b.WatchedProcess()).AwaitExit(ctx) != nil {
			return
		}
		if held, err := s.cfg.Keeper.Held(ctx, key); err == nil && held.Binding.WatchedProcess() == b.WatchedProcess() {
			s.cfg.Keeper.Abandon(key)
		}
	}()
}

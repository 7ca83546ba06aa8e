package nodeapi

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/input"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/rpc"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/transport/wire"
)

// effectStoreTimeout is how long the response to a heartbeat waits for its effects to be stored: a
// slow write must not cost a lease. The sidecar resends effects that were not stored in time.
const effectStoreTimeout = 200 * time.Millisecond

// startStoringEffects runs concurrently with the heartbeat. taken waits, and reports whether the
// effects were stored. It is nil if there are none.
func (s *stream) startStoringEffects(ctx context.Context, m []*pb.Effect) (taken func() bool) {
	if len(m) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, effectStoreTimeout)
	stored := make(chan error, 1)
	go func() {
		effects, err := fromEffects("effects", m)
		if err == nil {
			err = s.service.Coordinator.Report(ctx, s.caller(), effects)
		}
		stored <- err
		cancel()
	}()
	return func() bool {
		<-ctx.Done()
		var err error
		select {
		case err = <-stored:
		default:
			err = ctx.Err()
		}
		if err != nil {
			s.service.Log.Warn("store reported effects", zap.String("node", s.peer.Node), zap.Int("effects", len(m)), zap.Error(err))
		}
		return err == nil
	}
}

// handleConfirm decides whether an effect may be sent now.
func (s *stream) handleConfirm(ctx context.Context, c *pb.Confirm) *pb.DownFrame {
	if err := s.checkOwnSession(c.GetSession(), c.GetNonce()); err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	effects, err := fromEffects("effect", []*pb.Effect{c.GetEffect()})
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	r := c.GetLease()
	a, err := s.service.Coordinator.Confirm(ctx, s.caller(), nodes.Ref{
		Session: c.GetSession(), Nonce: c.GetNonce(),
		Scope: r.GetScope(),
		Lease: r.GetLease(),
		Epoch: epoch.Epoch(r.GetEpoch()),
	}, effects[0])
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Answer{Answer: wire.ToAnswer(a, false, time.Time{})}}
}

// handleEvidenceQuery gives a node's reconciler what a scope's former holders left.
func (s *stream) handleEvidenceQuery(ctx context.Context, q *pb.EvidenceQuery) *pb.DownFrame {
	evidence, err := ReadEvidence(ctx, s.service.Coordinator, s.service.Operator, s.caller(), q.GetScope())
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Evidence{Evidence: evidence}}
}

// Evidence is the response to a query for evidence.
type Evidence = pb.Evidence

// ReadEvidence returns what a node may see of a scope, with the verdict that operators get.
func ReadEvidence(ctx context.Context, c *nodes.Coordinator, judge *operator.Coordinator, caller nodes.Caller, scope string) (*Evidence, error) {
	left, err := c.Evidence(ctx, caller, scope)
	if err != nil {
		return nil, err
	}
	closure, err := judge.JudgeEvidence(ctx, operator.View{}, left) // its texts all come from the evidence
	if err != nil {
		return nil, err
	}
	status, err := judge.ReadStatus(ctx, left, closure)
	if err != nil {
		return nil, err
	}
	if closure != nil && !closure.Last.Unsettled { // only operators see the history of a scope
		closure.Last = lease.Lease{}
	}
	work, err := judge.ReadLastWorkForNode(ctx, caller.Node, caller.Tenants, left.Record)
	if err != nil {
		return nil, err
	}
	out := rpc.ToEvidence(left, closure, c.StoreNow())
	out.Status = string(status)
	out.LastSuccess, out.RanSince = rpc.ToLastWork(work, c.StoreNow())
	return out, nil
}

// handleBlockedQuery lists what waits for a node's reconcilers, or for its reset hooks.
func (s *stream) handleBlockedQuery(ctx context.Context, q *pb.BlockedQuery) *pb.DownFrame {
	if q.GetIdle() {
		return s.handleIdleQuery(ctx, q)
	}
	var records []lease.Record
	var err error
	if len(q.GetCleaning()) > 0 {
		records, err = s.service.Coordinator.ToClean(ctx, s.caller(), q.GetCleaning())
	} else {
		records, err = s.service.Coordinator.BlockedFor(ctx, s.caller(), q.GetKinds())
	}
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	out := &pb.BlockedScopes{}
	for _, r := range records {
		out.Scopes = append(out.Scopes, wire.ToClosed(r))
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Blocked{Blocked: out}}
}

// handleIdleQuery lists the devices that a node may check.
func (s *stream) handleIdleQuery(ctx context.Context, q *pb.BlockedQuery) *pb.DownFrame {
	idle, err := s.service.Coordinator.ListIdleDevices(ctx, s.caller(), q.GetCleaning())
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	out := &pb.BlockedScopes{MayCheck: uint32(idle.MayCheck)}
	for _, r := range idle.Records {
		out.Idle = append(out.Idle, wire.ToClosed(r))
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Blocked{Blocked: out}}
}

// handleDevicePathsQuery lists the labels that may name local ports of this node.
func (s *stream) handleDevicePathsQuery() *pb.DownFrame {
	out := &pb.DevicePaths{}
	for device, paths := range s.service.Coordinator.ListDevicePaths(s.caller()) {
		out.Devices = append(out.Devices, &pb.DeviceWithPaths{Scope: device.String(), Paths: paths})
	}
	return &pb.DownFrame{Body: &pb.DownFrame_DevicePaths{DevicePaths: out}}
}

// handleDevicesQuery lists the devices that this node may acquire.
func (s *stream) handleDevicesQuery(ctx context.Context, q *pb.ListDevicesRequest) *pb.DownFrame {
	found, err := s.service.Operator.ListNodeDevices(ctx, s.peer.Node, s.peer.Tenants, rpc.FromListDevicesRequest(q))
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Devices{Devices: rpc.ToListDevicesResponse(found, s.service.Coordinator.StoreNow())}}
}

// handleExplainQuery explains a request or a lease of this node.
func (s *stream) handleExplainQuery(ctx context.Context, q *pb.ExplainRequest) *pb.DownFrame {
	x, err := s.service.Operator.ExplainNodeRequest(ctx, s.peer.Node, s.peer.Tenants, q.GetId())
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Explain{Explain: rpc.ToExplainResponse(x, s.service.Coordinator.StoreNow())}}
}

func (s *stream) handleIdempotency(ctx context.Context, r *pb.IdempotencyRequest) *pb.DownFrame {
	if err := s.checkOwnSession(r.GetSession(), r.GetNonce()); err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	a, err := s.runKeyAction(ctx, r)
	if err != nil {
		return &pb.DownFrame{Body: toFault(err)}
	}
	return &pb.DownFrame{Body: &pb.DownFrame_Idempotency{Idempotency: wire.ToKeyAnswer(a)}}
}

func (s *stream) runKeyAction(ctx context.Context, r *pb.IdempotencyRequest) (idempotency.Answer, error) {
	coord := s.service.Coordinator
	digest, err := idempotency.ParseDigest(r.GetDigest())
	if err != nil {
		return idempotency.Answer{}, &input.Error{Field: "request", Problem: err.Error()}
	}
	keyCaller := idempotency.Caller{Session: r.GetSession(), Nonce: r.GetNonce(), Name: wire.FromKey(r.GetName()), Digest: digest}
	switch a := r.GetAction().(type) {
	case *pb.IdempotencyRequest_Begin:
		return coord.BeginKey(ctx, s.caller(), idempotency.BeginRequest{
			Caller:      keyCaller,
			Attempt:     a.Begin.GetAttempt(),
			Running:     a.Begin.GetRunning(),
			RetryFailed: a.Begin.GetRetryFailed(),
			Lineage:     a.Begin.GetLineage(),
		})
	case *pb.IdempotencyRequest_Complete:
		return coord.CompleteKey(ctx, s.caller(), idempotency.CompleteRequest{
			Caller:  keyCaller,
			Attempt: a.Complete.GetAttempt(),
			Rerun:   a.Complete.GetRerun(),
			Outcome: idempotency.Outcome{State: idempotency.State(a.Complete.GetState()), Ref: a.Complete.GetRef(), ExitCode: int(a.Complete.GetExitCode())},
		})
	case *pb.IdempotencyRequest_Inspect:
		if a.Inspect.GetWatch() {
			return coord.WatchKey(ctx, s.caller(), keyCaller)
		}
		return coord.InspectKey(ctx, s.caller(), keyCaller)
	}
	return idempotency.Answer{}, &input.Error{Field: "action", Problem: "must be given"}
}

package localapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/telemetry/tracing"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/internal/process/observe"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Keys is what the server needs for requests with an idempotency key.
type Keys interface {
	Begin(ctx context.Context, a once.Request) (idempotency.Answer, error)
	Complete(ctx context.Context, f once.Finding) (idempotency.Answer, error)
	Inspect(ctx context.Context, n idempotency.Name, d idempotency.Digest) (idempotency.Answer, error)
	Await(ctx context.Context, n idempotency.Name, d idempotency.Digest, wait time.Duration) (idempotency.Answer, error)
	Abandon(attempt, why string)
	Find(attempt string) (once.Bound, bool)
	Running() []once.Bound
}

// keyRequest is what all requests about an idempotency key have.
type keyRequest interface {
	GetName() *pb.IdempotencyKey
	GetDigest() string
	GetContent() string
}

func parseKeyAndDigest(m keyRequest) (idempotency.Name, idempotency.Digest, error) {
	name := wire.FromKey(m.GetName())
	if err := name.Check(); err != nil {
		return name, idempotency.Digest{}, err
	}
	if m.GetDigest() == "" {
		return name, idempotency.Request{Body: []byte(m.GetContent())}.Digest(), nil
	}
	if m.GetContent() != "" {
		return name, idempotency.Digest{}, &inputError{"content", m.GetContent(), "must be absent beside digest"}
	}
	digest, err := idempotency.ParseDigest(m.GetDigest())
	return name, digest, err
}

func (v *service) BeginKey(ctx context.Context, r *pb.BeginKeyRequest) (*pb.BeginKeyResponse, error) {
	a, err := v.traceKeyCall(ctx, tracing.IdempotencyCheck, r, func(ctx context.Context) (idempotency.Answer, error) { return v.beginKey(ctx, r) })
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.BeginKeyResponse{Answer: wire.ToKeyAnswer(a)}, nil
}

func (v *service) beginKey(ctx context.Context, r *pb.BeginKeyRequest) (idempotency.Answer, error) {
	request, err := v.parseBeginKeyRequest(ctx, r)
	if err != nil {
		return idempotency.Answer{}, err
	}
	a, err := v.s.cfg.Keys.Begin(ctx, request)
	if err == nil && a.Code == idempotency.Begun {
		v.s.watchAttempt(once.Bound{Attempt: a.Record.Attempt, Binding: request.Binding, HoldKey: request.HoldKey})
	}
	return a, err
}

// parseBeginKeyRequest reads the request, and the process or hold that is to execute it.
func (v *service) parseBeginKeyRequest(ctx context.Context, r *pb.BeginKeyRequest) (once.Request, error) {
	out := once.Request{RetryFailed: r.GetRetryFailed(), Lineage: r.GetLineage()}
	peer, err := peerFromContext(ctx)
	if err != nil {
		return out, err
	}
	if out.Name, out.Digest, err = parseKeyAndDigest(r); err != nil {
		return out, err
	}
	if err := checkLengths(textField{"lineage", out.Lineage, lease.MaxName}); err != nil {
		return out, err
	}
	out.Attempt = r.GetAttempt()
	if out.Attempt != "" {
		if _, err := ulid.ParseStrict(out.Attempt); err != nil {
			return out, &inputError{"attempt", out.Attempt, "must be a ULID"}
		}
	}
	if r.GetHoldKey() == "" {
		out.Binding, err = parseBinding(peer, &pb.HoldRequest{Pid: r.GetPid()})
		return out, err
	}
	if r.GetPid() != 0 {
		return out, &inputError{"pid", fmt.Sprint(r.GetPid()), "must be absent beside hold_key"}
	}
	key, held, err := v.findCallerHold(ctx, r.GetHoldKey())
	if err != nil {
		return out, err
	}
	if s := held.Term.State; !s.IsHeld() {
		return out, &inputError{"hold_key", string(s), "must be that of a scope that is owned"}
	}
	out.HoldKey, out.Lineage = key.Secret(), cmp.Or(out.Lineage, held.Lineage)
	return out, nil
}

// watchAttempt makes an attempt unknown when what it is bound to ends before it.
func (s *Server) watchAttempt(b once.Bound) {
	if b.HoldKey == "" {
		s.onProcessExit(b.Binding, func() { s.cfg.Keys.Abandon(b.Attempt, "its process ended and did not say how it went") })
		return
	}
	go func() {
		if err := s.awaitHoldEnd(b.HoldKey); err != nil {
			if s.root.Err() == nil {
				s.cfg.Log.Error("watch hold", zap.String("node", s.cfg.Node), zap.String("attempt", b.Attempt), zap.Error(err))
			}
			return
		}
		s.cfg.Keys.Abandon(b.Attempt, "its hold ended and nobody said how it went")
	}()
}

// awaitHoldEnd blocks until a hold has ended. It returns an error if that cannot be known.
func (s *Server) awaitHoldEnd(secret string) error {
	key, err := ownership.ParseKey(secret)
	if err != nil {
		return err
	}
	notices, err := s.cfg.Keeper.Watch(s.root, key)
	if errors.Is(err, node.ErrNoHold) {
		return nil
	}
	for open := err == nil; open; {
		var n node.Notice
		select {
		case n, open = <-notices:
		case <-s.root.Done():
			return s.root.Err()
		}
		if n.State == ownership.Lost {
			return nil
		}
	}
	return cmp.Or(err, s.root.Err())
}

func (v *service) CompleteKey(ctx context.Context, r *pb.CompleteKeyRequest) (*pb.CompleteKeyResponse, error) {
	a, err := v.traceKeyCall(ctx, tracing.IdempotencyRecord, r, func(ctx context.Context) (idempotency.Answer, error) { return v.completeKey(ctx, r) })
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.CompleteKeyResponse{Answer: wire.ToKeyAnswer(a)}, nil
}

func (v *service) completeKey(ctx context.Context, r *pb.CompleteKeyRequest) (idempotency.Answer, error) {
	peer, err := peerFromContext(ctx)
	if err != nil {
		return idempotency.Answer{}, err
	}
	name, digest, err := parseKeyAndDigest(r)
	if err != nil {
		return idempotency.Answer{}, err
	}
	if b, runs := v.s.cfg.Keys.Find(r.GetAttempt()); runs {
		if err := checkMayComplete(peer, b, r.GetHoldKey()); err != nil {
			return idempotency.Answer{}, err
		}
	}
	return v.s.cfg.Keys.Complete(ctx, once.Finding{
		Name:    name,
		Digest:  digest,
		Attempt: r.GetAttempt(),
		Rerun:   r.GetRerun(),
		Outcome: idempotency.Outcome{State: idempotency.State(r.GetState()), Ref: r.GetRef(), ExitCode: int(r.GetExitCode())},
	})
}

// notAttemptOwnerError says who may complete an attempt.
type notAttemptOwnerError struct{ attempt, whose string }

func (e *notAttemptOwnerError) Error() string {
	return "attempt " + e.attempt + " is completed by " + e.whose
}

// checkMayComplete admits the process that began the attempt, and its descendants: a shell script
// reports the outcome with curl.
func checkMayComplete(p Peer, b once.Bound, holdKey string) error {
	switch {
	case b.HoldKey != "" && b.HoldKey != holdKey:
		return &notAttemptOwnerError{b.Attempt, "a caller with the key of its hold (hold_key)"}
	case b.HoldKey == "" && !p.isSelfOrDescendantOf(observe.Process(b.Binding.Process)):
		return &notAttemptOwnerError{b.Attempt, fmt.Sprintf("process %d, or one that it started", b.Binding.PID)}
	}
	return nil
}

func (v *service) InspectKey(ctx context.Context, r *pb.InspectKeyRequest) (*pb.InspectKeyResponse, error) {
	name, digest, err := parseKeyAndDigest(r)
	if err != nil {
		return nil, toStatus(err)
	}
	wait := r.GetWait().AsDuration()
	if err := checkWait("wait", wait); err != nil {
		return nil, toStatus(err)
	}
	a, err := v.traceKeyCall(ctx, tracing.IdempotencyCheck, r, func(ctx context.Context) (idempotency.Answer, error) {
		if wait > 0 {
			return v.s.cfg.Keys.Await(ctx, name, digest, wait)
		}
		return v.s.cfg.Keys.Inspect(ctx, name, digest)
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.InspectKeyResponse{Answer: wire.ToKeyAnswer(a)}, nil
}

package localapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/oklog/ulid/v2"
	"go.uber.org/zap"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/tracing"
	"github.com/forgeyard/concurrency/shared/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Keys is what the door needs for requests with an idempotency key.
type Keys interface {
	Begin(ctx context.Context, a once.Ask) (idempotency.Answer, error)
	Complete(ctx context.Context, f once.Finding) (idempotency.Answer, error)
	Inspect(ctx context.Context, n idempotency.Name, d idempotency.Digest) (idempotency.Answer, error)
	Abandon(attempt, why string)
	Find(attempt string) (once.Bound, bool)
	Running() []once.Bound
}

// keyed is what every question about a key has.
type keyed interface {
	GetName() *pb.IdempotencyKey
	GetDigest() string
	GetContent() string
}

// requestOf reads which request a question is about.
func requestOf(m keyed) (idempotency.Name, idempotency.Digest, error) {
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

// BeginKey implements pb.LocalServiceServer.
func (v *service) BeginKey(ctx context.Context, r *pb.BeginKeyRequest) (*pb.BeginKeyResponse, error) {
	a, err := v.aboutKey(ctx, tracing.IdempotencyCheck, r, func(ctx context.Context) (idempotency.Answer, error) { return v.beginKey(ctx, r) })
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.BeginKeyResponse{Answer: wire.ToKeyAnswer(a)}, nil
}

func (v *service) beginKey(ctx context.Context, r *pb.BeginKeyRequest) (idempotency.Answer, error) {
	ask, err := v.askOf(ctx, r)
	if err != nil {
		return idempotency.Answer{}, err
	}
	a, err := v.s.cfg.Keys.Begin(ctx, ask)
	if err == nil && a.Code == idempotency.Begun {
		v.s.watchAttempt(once.Bound{Attempt: a.Record.Attempt, Binding: ask.Binding, HoldKey: ask.HoldKey})
	}
	return a, err
}

// askOf reads the request, and the process or hold that is to execute it.
func (v *service) askOf(ctx context.Context, r *pb.BeginKeyRequest) (once.Ask, error) {
	out := once.Ask{RetryFailed: r.GetRetryFailed()}
	peer, err := peerOf(ctx)
	if err != nil {
		return out, err
	}
	if out.Name, out.Digest, err = requestOf(r); err != nil {
		return out, err
	}
	if out.Attempt = r.GetAttempt(); out.Attempt != "" {
		if _, err := ulid.ParseStrict(out.Attempt); err != nil {
			return out, &inputError{"attempt", out.Attempt, "must be a ULID"}
		}
	}
	if r.GetHoldKey() == "" {
		out.Binding, err = binding(peer, &pb.HoldRequest{Pid: r.GetPid()})
		return out, err
	}
	if r.GetPid() != 0 {
		return out, &inputError{"pid", fmt.Sprint(r.GetPid()), "must be absent beside hold_key"}
	}
	key, held, err := v.own(ctx, r.GetHoldKey())
	if err != nil {
		return out, err
	}
	if s := held.Term.State; s != ownership.Owned && s != ownership.Uncertain {
		return out, &inputError{"hold_key", string(s), "must be that of a scope that is owned"}
	}
	out.HoldKey = key.Secret()
	return out, nil
}

// watchAttempt makes an attempt unknown when what it is bound to ends before it.
func (s *Server) watchAttempt(b once.Bound) {
	if b.HoldKey == "" {
		s.whenEnded(b.Binding, func() { s.cfg.Keys.Abandon(b.Attempt, "its process ended and did not say how it went") })
		return
	}
	go func() {
		if err := s.awaitHold(b.HoldKey); err != nil {
			if s.root.Err() == nil {
				s.cfg.Log.Error("watch hold", zap.String("node", s.cfg.Node), zap.String("attempt", b.Attempt), zap.Error(err))
			}
			return
		}
		s.cfg.Keys.Abandon(b.Attempt, "its hold ended and nobody said how it went")
	}()
}

// awaitHold blocks until a hold has ended. It returns an error if that cannot be known.
func (s *Server) awaitHold(secret string) error {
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

// CompleteKey implements pb.LocalServiceServer.
func (v *service) CompleteKey(ctx context.Context, r *pb.CompleteKeyRequest) (*pb.CompleteKeyResponse, error) {
	a, err := v.aboutKey(ctx, tracing.IdempotencyRecord, r, func(ctx context.Context) (idempotency.Answer, error) { return v.completeKey(ctx, r) })
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.CompleteKeyResponse{Answer: wire.ToKeyAnswer(a)}, nil
}

func (v *service) completeKey(ctx context.Context, r *pb.CompleteKeyRequest) (idempotency.Answer, error) {
	peer, err := peerOf(ctx)
	if err != nil {
		return idempotency.Answer{}, err
	}
	name, digest, err := requestOf(r)
	if err != nil {
		return idempotency.Answer{}, err
	}
	if b, runs := v.s.cfg.Keys.Find(r.GetAttempt()); runs {
		if err := mayComplete(peer, b, r.GetHoldKey()); err != nil {
			return idempotency.Answer{}, err
		}
	}
	return v.s.cfg.Keys.Complete(ctx, once.Finding{
		Name: name, Digest: digest, Attempt: r.GetAttempt(), Rerun: r.GetRerun(),
		Outcome: idempotency.Outcome{State: idempotency.State(r.GetState()), Ref: r.GetRef(), ExitCode: int(r.GetExitCode())},
	})
}

// foreignError says whose word an attempt waits for.
type foreignError struct{ attempt, whose string }

// Error implements error.
func (e *foreignError) Error() string {
	return "attempt " + e.attempt + " is completed by " + e.whose
}

// mayComplete lets in the process that has begun, and what it started: a shell has
// curl say how it went.
func mayComplete(p Peer, b once.Bound, holdKey string) error {
	switch {
	case b.HoldKey != "" && b.HoldKey != holdKey:
		return &foreignError{b.Attempt, "whoever shows the key of its hold (hold_key)"}
	case b.HoldKey == "" && !p.descends(b.Binding):
		return &foreignError{b.Attempt, fmt.Sprintf("process %d, or one that it started", b.Binding.PID)}
	}
	return nil
}

// InspectKey implements pb.LocalServiceServer.
func (v *service) InspectKey(ctx context.Context, r *pb.InspectKeyRequest) (*pb.InspectKeyResponse, error) {
	name, digest, err := requestOf(r)
	if err != nil {
		return nil, toStatus(err)
	}
	a, err := v.aboutKey(ctx, tracing.IdempotencyCheck, r, func(ctx context.Context) (idempotency.Answer, error) {
		return v.s.cfg.Keys.Inspect(ctx, name, digest)
	})
	if err != nil {
		return nil, toStatus(err)
	}
	return &pb.InspectKeyResponse{Answer: wire.ToKeyAnswer(a)}, nil
}

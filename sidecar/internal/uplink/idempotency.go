package uplink

import (
	"context"
	"errors"
	"fmt"

	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/transport/wire"
	"github.com/forgeyard/concurrency/sidecar/internal/once"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
)

var _ once.Authority = (*Uplink)(nil)

func (u *Uplink) Connected(ctx context.Context) error {
	_, err := u.awaitConn(ctx, true)
	return err
}

func (u *Uplink) Raised(ctx context.Context, above epoch.Generation) (epoch.Generation, error) {
	for {
		u.mu.Lock()
		now, changed := u.generation, u.changed
		u.mu.Unlock()
		if now > above {
			return now, nil
		}
		select {
		case <-ctx.Done():
			return 0, ctx.Err()
		case <-changed:
		}
	}
}

// recordGeneration notes the generation that came with a response.
func (u *Uplink) recordGeneration(v *pb.SetVersion) {
	u.mu.Lock()
	defer u.mu.Unlock()
	if g := epoch.Generation(v.GetGeneration()); g > u.generation {
		u.generation = g
		u.notifyChangedLocked()
	}
}

func (u *Uplink) BeginKey(ctx context.Context, r idempotency.BeginRequest) (idempotency.Answer, error) {
	return u.sendKeyRequestWithRetry(ctx, r.Caller, func(m *pb.IdempotencyRequest) {
		m.Action = &pb.IdempotencyRequest_Begin{Begin: &pb.BeginAttempt{Attempt: r.Attempt, Running: r.Running, RetryFailed: r.RetryFailed, Lineage: r.Lineage}}
	})
}

func (u *Uplink) CompleteKey(ctx context.Context, r idempotency.CompleteRequest) (idempotency.Answer, error) {
	return u.sendKeyRequestWithRetry(ctx, r.Caller, func(m *pb.IdempotencyRequest) {
		m.Action = &pb.IdempotencyRequest_Complete{Complete: &pb.CompleteAttempt{
			Attempt:  r.Attempt,
			State:    string(r.Outcome.State),
			Ref:      r.Outcome.Ref,
			Rerun:    r.Rerun,
			ExitCode: int32(r.Outcome.ExitCode),
		}}
	})
}

func (u *Uplink) InspectKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	return u.sendKeyRequestWithRetry(ctx, r, func(m *pb.IdempotencyRequest) {
		m.Action = &pb.IdempotencyRequest_Inspect{Inspect: &pb.InspectAttempt{}}
	})
}

// WatchKey implements once.Authority.
func (u *Uplink) WatchKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	return u.sendKeyRequestWithRetry(ctx, r, func(m *pb.IdempotencyRequest) {
		m.Action = &pb.IdempotencyRequest_Inspect{Inspect: &pb.InspectAttempt{Watch: true}}
	})
}

// sendKeyRequestWithRetry retries until it gets a response. A retry names the same attempt, so
// nothing happens twice. The session is that of the connection which carries the request.
func (u *Uplink) sendKeyRequestWithRetry(ctx context.Context, r idempotency.Caller, action func(*pb.IdempotencyRequest)) (idempotency.Answer, error) {
	pause := clock.NewBackoff(firstPause, u.cfg.MaxPause, 0.5)
	for {
		c, err := u.awaitConn(ctx, true)
		if err != nil {
			return idempotency.Answer{}, fmt.Errorf("ask about a key: %w", err)
		}
		m := &pb.IdempotencyRequest{Session: c.session, Nonce: c.nonce, Name: wire.ToKey(r.Name), Digest: r.Digest.String()}
		action(m)
		answer, err := sendKeyRequest(ctx, c, m)
		switch {
		case err == nil, errors.As(err, new(*node.MalformedError)):
			return answer, err
		case ctx.Err() != nil:
			return answer, fmt.Errorf("ask about a key: %w: %w", keeper.ErrUnreachable, ctx.Err())
		}
		u.sleep(ctx, overloadBackoff(err, pause.NextBackOff()))
	}
}

// sendKeyRequest makes one attempt. It fails for any response that decides nothing about the key.
func sendKeyRequest(ctx context.Context, c *conn, m *pb.IdempotencyRequest) (idempotency.Answer, error) {
	down, err := c.roundTrip(ctx, &pb.UpFrame{Body: &pb.UpFrame_Idempotency{Idempotency: m}})
	if err != nil {
		return idempotency.Answer{}, err
	}
	if down.GetIdempotency() == nil {
		return idempotency.Answer{}, undecidedError(down)
	}
	a, err := wire.FromKeyAnswer(down.GetIdempotency())
	if err == nil && a.RefusesSession() {
		err = fmt.Errorf("%w: %s: %s", keeper.ErrUnreachable, a.Reason, a.Detail)
	}
	return a, err
}

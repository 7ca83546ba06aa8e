package sidecartest

import (
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/internal/uplink/codec"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// request is a method of a connection.
type request[Q, A any] func(*nodetest.Conn, context.Context, Q) (A, error)

// sendOnce sends a request once. It fails at once without a connection.
func sendOnce[Q, A any](ctx context.Context, l *Link, send request[Q, A], q Q) (response A, err error) {
	if err := l.await(ctx, func() bool { return !l.joining }); err != nil {
		return response, markUnreachable(err)
	}
	l.replica.Lock()
	defer l.replica.Unlock()
	if !l.isConnected() {
		return response, keeper.ErrUnreachable
	}
	response, err = send(l.conn, ctx, q)
	return response, markUnreachable(err)
}

// retry sends a request until it has a response, or ctx ends.
func retry[Q, A any](ctx context.Context, l *Link, send request[Q, A], q Q) (response A, err error) {
	for {
		if err := l.Connected(ctx); err != nil {
			return response, err
		}
		if response, err = sendOnce(ctx, l, send, q); !errors.Is(err, keeper.ErrUnreachable) {
			return response, err
		}
		l.waitBeforeRetry(ctx)
	}
}

// retryKey also retries while the authority rejects the session.
func retryKey[Q any](ctx context.Context, l *Link, send request[Q, idempotency.Answer], q Q) (idempotency.Answer, error) {
	for {
		if a, err := retry(ctx, l, send, q); err != nil || !a.RefusesSession() {
			return a, err
		}
		l.waitBeforeRetry(ctx)
	}
}

// markUnreachable wraps an error that a retry may cure.
func markUnreachable(err error) error {
	if _, final := errors.AsType[*node.MalformedError](err); err == nil || final {
		return err
	}
	return fmt.Errorf("%w: %w", keeper.ErrUnreachable, err)
}

// Connected implements once.Authority.
func (l *Link) Connected(ctx context.Context) error {
	return markUnreachable(l.await(ctx, l.isConnected))
}

// Raised implements once.Authority.
func (l *Link) Raised(ctx context.Context, above epoch.Generation) (g epoch.Generation, err error) {
	err = l.await(ctx, func() bool {
		if l.isConnected() {
			g = l.conn.Generation()
		}
		return g > above
	})
	return g, err
}

// Heartbeat implements keeper.Link.
func (l *Link) Heartbeat(ctx context.Context, b node.Beat) (node.BeatAnswer, error) {
	return sendOnce(ctx, l, (*nodetest.Conn).Heartbeat, b)
}

// FetchSet implements keeper.Link.
func (l *Link) FetchSet(ctx context.Context, session, nonce string, known, requests []string) (node.Set, error) {
	return sendOnce(ctx, l, func(c *nodetest.Conn, ctx context.Context, session string) (node.Set, error) {
		return c.FetchSet(ctx, session, nonce, known, requests)
	}, session)
}

// Do implements keeper.Link.
func (l *Link) Do(ctx context.Context, c node.Command) (lease.Answer, error) {
	return retry(ctx, l, (*nodetest.Conn).Do, c)
}

// Send implements keeper.Link.
func (l *Link) Send(ctx context.Context, c node.Command, done func(lease.Answer, error)) {
	go func() { done(l.Do(ctx, c)) }()
}

// Confirm implements keeper.Link.
func (l *Link) Confirm(ctx context.Context, c node.Confirmation) (lease.Answer, error) {
	return retry(ctx, l, (*nodetest.Conn).Confirm, c)
}

// Evidence implements keeper.Link.
func (l *Link) Evidence(ctx context.Context, scope string) (node.Evidence, error) {
	return retry(ctx, l, (*nodetest.Conn).Evidence, scope)
}

// Waiting implements keeper.Link.
func (l *Link) Waiting(ctx context.Context, request string) (node.QueueStatus, error) {
	return retry(ctx, l, (*nodetest.Conn).Waiting, request)
}

// EvidenceMessage implements localapi.Authority.
func (l *Link) EvidenceMessage(ctx context.Context, scope string) (*codec.Evidence, error) {
	return retry(ctx, l, (*nodetest.Conn).EvidenceMessage, scope)
}

// Blocked implements localapi.Authority.
func (l *Link) Blocked(ctx context.Context, kinds []string) ([]lease.Record, error) {
	return retry(ctx, l, (*nodetest.Conn).Blocked, kinds)
}

// ToClean implements resethook.Authority.
func (l *Link) ToClean(ctx context.Context, patterns []string) ([]lease.Record, error) {
	return retry(ctx, l, (*nodetest.Conn).ToClean, patterns)
}

// BeginKey implements once.Authority.
func (l *Link) BeginKey(ctx context.Context, r idempotency.BeginRequest) (idempotency.Answer, error) {
	return retryKey(ctx, l, (*nodetest.Conn).BeginKey, r)
}

// CompleteKey implements once.Authority.
func (l *Link) CompleteKey(ctx context.Context, r idempotency.CompleteRequest) (idempotency.Answer, error) {
	return retryKey(ctx, l, (*nodetest.Conn).CompleteKey, r)
}

// InspectKey implements once.Authority.
func (l *Link) InspectKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	return retryKey(ctx, l, (*nodetest.Conn).InspectKey, r)
}

// WatchKey implements once.Authority.
func (l *Link) WatchKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	return retryKey(ctx, l, (*nodetest.Conn).WatchKey, r)
}

// ListIdleDevices lists none, so a sidecar of this package runs no health check.
func (*Link) ListIdleDevices(context.Context, string) (idle []lease.Record, mayCheck int, _ error) {
	return nil, 0, nil
}

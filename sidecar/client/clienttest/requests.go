package clienttest

import (
	"context"
	"errors"
	"fmt"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// request is a method of a connection.
type request[Q, A any] func(*nodetest.Conn, context.Context, Q) (A, error)

// sendOnce sends a request once. It fails at once without a connection.
func sendOnce[Q, A any](ctx context.Context, l *link, send request[Q, A], q Q) (answer A, err error) {
	if err := l.waitUntil(ctx, func() bool { return !l.joining }); err != nil {
		return answer, wrapUnreachable(err)
	}
	l.cluster.mu.Lock()
	defer l.cluster.mu.Unlock()
	if !l.isConnected() {
		return answer, keeper.ErrUnreachable
	}
	answer, err = send(l.conn, ctx, q)
	return answer, wrapUnreachable(err)
}

// sendWithRetry sends a request until it gets a response, or ctx ends.
func sendWithRetry[Q, A any](ctx context.Context, l *link, send request[Q, A], q Q) (answer A, err error) {
	for {
		if err := l.Connected(ctx); err != nil {
			return answer, err
		}
		if answer, err = sendOnce(ctx, l, send, q); !errors.Is(err, keeper.ErrUnreachable) {
			return answer, err
		}
		l.machine.sleep(ctx, retryPause)
	}
}

// sendKeyRequestWithRetry also retries while the authority refuses the session.
func sendKeyRequestWithRetry[Q any](ctx context.Context, l *link, send request[Q, idempotency.Answer], q Q) (idempotency.Answer, error) {
	for {
		if a, err := sendWithRetry(ctx, l, send, q); err != nil || !a.RefusesSession() {
			return a, err
		}
		l.machine.sleep(ctx, retryPause)
	}
}

// wrapUnreachable marks an error that is not final.
func wrapUnreachable(err error) error {
	if _, final := errors.AsType[*node.MalformedError](err); err == nil || final {
		return err
	}
	return fmt.Errorf("%w: %w", keeper.ErrUnreachable, err)
}

func (l *link) Connected(ctx context.Context) error {
	return wrapUnreachable(l.waitUntil(ctx, l.isConnected))
}

func (l *link) Raised(ctx context.Context, above epoch.Generation) (g epoch.Generation, err error) {
	err = l.waitUntil(ctx, func() bool {
		if l.isConnected() {
			g = l.conn.Generation()
		}
		return g > above
	})
	return g, err
}

func (l *link) Heartbeat(ctx context.Context, b node.Beat) (node.BeatAnswer, error) {
	return sendOnce(ctx, l, (*nodetest.Conn).Heartbeat, b)
}

func (l *link) FetchSet(ctx context.Context, session, nonce string, known, requests []string) (node.Set, error) {
	return sendOnce(ctx, l, func(c *nodetest.Conn, ctx context.Context, session string) (node.Set, error) {
		return c.FetchSet(ctx, session, nonce, known, requests)
	}, session)
}

func (l *link) Do(ctx context.Context, c node.Command) (lease.Answer, error) {
	return sendWithRetry(ctx, l, (*nodetest.Conn).Do, c)
}

func (l *link) Confirm(ctx context.Context, c node.Confirmation) (lease.Answer, error) {
	return sendWithRetry(ctx, l, (*nodetest.Conn).Confirm, c)
}

func (l *link) Evidence(ctx context.Context, scope string) (node.Evidence, error) {
	return sendWithRetry(ctx, l, (*nodetest.Conn).Evidence, scope)
}

func (l *link) Waiting(ctx context.Context, request string) (node.Standing, error) {
	return sendWithRetry(ctx, l, (*nodetest.Conn).Waiting, request)
}

func (l *link) Blocked(ctx context.Context, kinds []string) ([]lease.Record, error) {
	return sendWithRetry(ctx, l, (*nodetest.Conn).Blocked, kinds)
}

func (l *link) BeginKey(ctx context.Context, r idempotency.BeginRequest) (idempotency.Answer, error) {
	return sendKeyRequestWithRetry(ctx, l, (*nodetest.Conn).BeginKey, r)
}

func (l *link) CompleteKey(ctx context.Context, r idempotency.CompleteRequest) (idempotency.Answer, error) {
	return sendKeyRequestWithRetry(ctx, l, (*nodetest.Conn).CompleteKey, r)
}

func (l *link) InspectKey(ctx context.Context, r idempotency.Caller) (idempotency.Answer, error) {
	return sendKeyRequestWithRetry(ctx, l, (*nodetest.Conn).InspectKey, r)
}

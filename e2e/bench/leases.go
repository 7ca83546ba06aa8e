package main

import (
	"context"
	"fmt"

	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

// release is a way to release a hold.
type release func(context.Context, *client.Hold) error

// releaseAndWait returns when the authority has stored the release.
func releaseAndWait(ctx context.Context, h *client.Hold) error {
	unknown, err := h.Release(ctx)
	if err == nil && unknown > 0 {
		err = fmt.Errorf("%d effects have an unknown outcome", unknown)
	}
	return err
}

func releaseWithoutWaiting(ctx context.Context, h *client.Hold) error {
	_, err := h.Release(ctx, client.NoWait())
	return err
}

// leases acquires and releases scopes with the Go client. The callers are spread over the sidecars.
func leases(prefix string, release release) func(context.Context, *lab, row) (*work, error) {
	return func(_ context.Context, l *lab, r row) (*work, error) {
		p, err := l.product()
		if err != nil {
			return nil, err
		}
		scopes := make([]scope.Scope, r.callers)
		for caller := range scopes {
			if scopes[caller], err = scope.Parse(prefix + l.lockName(r, caller)); err != nil {
				return nil, err
			}
		}
		w := lockWork(r, func(ctx context.Context, caller int) (uint64, func(context.Context) error, error) {
			h, err := p.clients[caller%nodes].Acquire(ctx, scopes[caller], client.Wait(waitTimeout))
			if err != nil {
				return 0, nil, err
			}
			return uint64(h.Token()), func(ctx context.Context) error { return release(ctx, h) }, nil
		}, p.meters()...)
		w.finish = func(ctx context.Context, _ int) error { return p.awaitNoHolds(ctx) }
		return w, nil
	}
}

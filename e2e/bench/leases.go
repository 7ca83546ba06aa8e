package main

import (
	"context"
	"crypto/rand"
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

// newLineage names a new operation, as each `forgeyard run` does.
func newLineage() client.Option { return client.Lineage("run-" + rand.Text()[:10]) }

// leaseWorkload acquires and releases scopes with the Go client. The callers are spread over the sidecars.
// Each function of more adds an option to each request.
func leaseWorkload(prefix string, release release, more ...func() client.Option) func(context.Context, *lab, row) (*work, error) {
	return func(_ context.Context, l *lab, r row) (*work, error) {
		p, err := l.productFor(r)
		if err != nil {
			return nil, err
		}
		scopes := make([]scope.Scope, r.callers)
		for caller := range scopes {
			scopes[caller], err = scope.Parse(prefix + l.lockName(r, caller))
			if err != nil {
				return nil, err
			}
		}
		w := lockWork(r, func(ctx context.Context, caller int) (_ uint64, _ func(context.Context) error, err error) {
			if r.usesNewLocks() {
				scopes[caller], err = scope.Parse(prefix + l.newLockName())
				if err != nil {
					return 0, nil, err
				}
			}
			options := []client.Option{client.Wait(waitTimeout)}
			for _, option := range more {
				options = append(options, option())
			}
			h, err := p.clients[caller%len(p.clients)].Acquire(ctx, scopes[caller], options...)
			if err != nil {
				return 0, nil, err
			}
			return uint64(h.Token()), func(ctx context.Context) error { return release(ctx, h) }, nil
		}, p.meters()...)
		w.finish = func(ctx context.Context, _ int) error { return p.awaitNoHolds(ctx) }
		return w, nil
	}
}

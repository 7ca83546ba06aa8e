package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const (
	deviceCount = 2000
	ruleCount   = 2000
	// rareDevice selects exactly one device.
	rareDevice = "model=rare"
	// deviceTurn includes two rechecks of a waiting request, which are 2 s apart.
	deviceTurn = 5 * time.Second
)

// startDeviceProduct starts another authority, so that its configuration slows no other row.
func startDeviceProduct(ctx context.Context, l *lab) (*product, error) {
	s := stack{name: "devices", bin: l.bin, store: l.store, sidecars: 2}
	for i := range ruleCount {
		pattern := fmt.Sprintf("acme/environment:team%d-*", i)
		s.rules = append(s.rules, map[string]any{"match": pattern, "why": "benchmark", "queue_limit": 50})
	}
	for i := range deviceCount {
		labels := map[string]string{"model": fmt.Sprint("m", i%10), "serial": fmt.Sprint("s", i)}
		if i == 0 {
			labels["model"] = "rare"
		}
		s.devices = append(s.devices, map[string]any{"scope": fmt.Sprint("acme/device:d", i), "labels": labels})
	}
	return s.startProduct(ctx, l)
}

// unrelatedAcquires times acquires of new scopes that are not devices. Its releases do not wait,
// so that a stall of the authority delays an acquire, and is not hidden in a release.
func unrelatedAcquires(_ context.Context, l *lab, _ row) (*work, error) {
	p, err := l.devices()
	if err != nil {
		return nil, err
	}
	acquire := func(ctx context.Context, _ int) (time.Duration, error) {
		s, err := scope.Parse(defaultScopes + l.newLockName())
		if err != nil {
			return 0, err
		}
		return timeAcquire(ctx, p.clients[0], s, releaseWithoutWaiting)
	}
	finish := func(ctx context.Context, _ int) error { return p.awaitNoHolds(ctx) }
	return &work{meters: p.meters(), do: acquire, finish: finish, shortest: deviceTurn}, nil
}

// unrelatedAcquiresWithWaiter is unrelatedAcquires while a job of another node waits for a device.
func unrelatedAcquiresWithWaiter(ctx context.Context, l *lab, r row) (*work, error) {
	w, err := unrelatedAcquires(ctx, l, r)
	if err != nil {
		return nil, err
	}
	p, _ := l.devices() // unrelatedAcquires has started it
	holder, err := p.clients[1].AcquireAny(ctx, []string{rareDevice}, client.Wait(waitTimeout))
	if err != nil {
		return nil, err
	}
	waiter, err := startDeviceWaiter(ctx, p)
	if err != nil {
		return nil, err
	}
	w.finish = func(ctx context.Context, _ int) error {
		if len(waiter) > 0 {
			return errors.Join(errors.New("the request for a device ended during the turn"), <-waiter)
		}
		err := releaseAndWait(ctx, holder)
		if err != nil {
			return err
		}
		return errors.Join(<-waiter, p.awaitNoHolds(ctx))
	}
	return w, nil
}

// startDeviceWaiter blocks until a request for the rare device is queued. The channel gets a value
// when that request has failed, or was granted and released.
func startDeviceWaiter(ctx context.Context, p *product) (<-chan error, error) {
	countQueued := func() (float64, error) {
		return measure.Metric(ctx, p.authority.Ops, "concurrency_lease_acquire_total", `result="queued"`)
	}
	before, err := countQueued()
	if err != nil {
		return nil, err
	}
	ended := make(chan error, 1)
	go func() {
		h, err := p.clients[1].AcquireAny(ctx, []string{rareDevice}, client.Wait(time.Hour))
		if err == nil {
			err = releaseAndWait(ctx, h)
		}
		ended <- err
	}()
	return ended, retryUntilSuccess(ctx, func() error {
		queued, err := countQueued()
		if err == nil && queued == before {
			return errors.New("the request for a device is not queued")
		}
		return err
	})
}

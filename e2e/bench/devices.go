package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/client"
)

const (
	deviceCount = 2000
	ruleCount   = 2000
	waiterCount = 100
	// rareDevice selects exactly one device, and the next two select all.
	rareDevice = "model=rare"
	anyPhone   = "kind=phone"
	notBroken  = "!broken"
	// deviceTurn is long enough for several sweeps.
	deviceTurn = 5 * time.Second
	// idleTurn is long enough for each waiter to read its queue position.
	idleTurn = 40 * time.Second
	// firstRecheck is the time within which the authority checks the devices of a new waiter once.
	firstRecheck = 4 * time.Second
)

// The sidecars of a product with devices.
const (
	acquiringNode = iota
	waitingNode
	holdingNode // only in the full lab
)

// newDeviceStack returns another authority, so that its configuration slows no other row.
func newDeviceStack(l *lab, name string, sidecars int) stack {
	s := stack{name: name, bin: l.bin, store: l.store, sidecars: sidecars}
	for i := range ruleCount {
		pattern := fmt.Sprintf("acme/environment:team%d-*", i)
		s.rules = append(s.rules, map[string]any{"match": pattern, "why": "benchmark", "queue_limit": 50})
	}
	for i := range deviceCount {
		labels := map[string]string{"kind": "phone", "model": fmt.Sprint("m", i%10), "serial": fmt.Sprint("s", i)}
		if i == 0 {
			labels["model"] = "rare"
		}
		s.devices = append(s.devices, map[string]any{"scope": fmt.Sprint("acme/device:d", i), "labels": labels})
	}
	return s
}

func startDeviceProduct(ctx context.Context, l *lab) (*product, error) {
	return newDeviceStack(l, "devices", waitingNode+1).startProduct(ctx, l)
}

// startFullLab returns a product all of whose devices are held until the end of the run.
func startFullLab(ctx context.Context, l *lab) (*product, error) {
	p, err := newDeviceStack(l, "full-lab", holdingNode+1).startProduct(ctx, l)
	if err != nil {
		return nil, err
	}
	for selectors := range slices.Chunk(slices.Repeat([]string{anyPhone}, deviceCount), lease.MaxScopes) {
		if _, err := p.clients[holdingNode].AcquireAny(ctx, selectors, client.Wait(waitTimeout)); err != nil {
			return nil, fmt.Errorf("hold all devices: %w", err)
		}
	}
	return p, nil
}

// awaitEndOfTurn is awaitNoHolds without the node that holds the devices of the full lab.
func awaitEndOfTurn(ctx context.Context, p *product) error {
	others := product{sidecars: p.sidecars[:holdingNode]}
	return others.awaitNoHolds(ctx)
}

// newAcquireWork times acquires of new scopes that are not devices. Its releases do not wait,
// so that a stall of the authority delays an acquire, and is not hidden in a release.
func newAcquireWork(l *lab, p *product) *work {
	acquire := func(ctx context.Context, _ int) (time.Duration, error) {
		s, err := scope.Parse(defaultScopes + l.newLockName())
		if err != nil {
			return 0, err
		}
		return timeAcquire(ctx, p.clients[acquiringNode], s, releaseWithoutWaiting)
	}
	finish := func(ctx context.Context, _ int) error { return awaitEndOfTurn(ctx, p) }
	return &work{meters: p.meters(), do: acquire, finish: finish, shortest: deviceTurn}
}

func unrelatedAcquires(_ context.Context, l *lab, _ row) (*work, error) {
	p, err := l.devices()
	if err != nil {
		return nil, err
	}
	return newAcquireWork(l, p), nil
}

// unrelatedAcquiresWithWaiter is unrelatedAcquires while a job of another node waits for a device.
func unrelatedAcquiresWithWaiter(ctx context.Context, l *lab, _ row) (*work, error) {
	p, err := l.devices()
	if err != nil {
		return nil, err
	}
	holder, err := p.clients[waitingNode].AcquireAny(ctx, []string{rareDevice}, client.Wait(waitTimeout))
	if err != nil {
		return nil, err
	}
	ended, err := startDeviceWaiters(ctx, p, []string{rareDevice})
	if err != nil {
		return nil, err
	}
	w := newAcquireWork(l, p)
	w.finish = func(ctx context.Context, _ int) error {
		if err := checkStillWaiting(ended); err != nil {
			return err
		}
		if err := releaseAndWait(ctx, holder); err != nil {
			return err
		}
		return errors.Join(<-ended, awaitEndOfTurn(ctx, p))
	}
	return w, nil
}

// inFullLab returns the work of a row while so many jobs wait for any device of the full lab.
func inFullLab(waiters int) func(context.Context, *lab, row) (*work, error) {
	return func(ctx context.Context, l *lab, r row) (*work, error) {
		p, err := l.fullLab()
		if err != nil {
			return nil, err
		}
		waiting, cancel := context.WithCancel(ctx)
		context.AfterFunc(ctx, cancel)
		ended, err := startDeviceWaiters(waiting, p, slices.Repeat([]string{anyPhone, notBroken}, waiters/2))
		if err != nil {
			return nil, err
		}
		time.Sleep(firstRecheck)
		w := newAcquireWork(l, p)
		if r.kind == labIdle {
			w.do = timeOperation(func(context.Context, int) error { time.Sleep(warmUp / fewestOperations); return nil })
			w.shortest = idleTurn
		}
		w.finish = func(ctx context.Context, _ int) error {
			err := checkStillWaiting(ended)
			cancel()
			return errors.Join(err, awaitEndOfTurn(ctx, p))
		}
		return w, nil
	}
}

func checkStillWaiting(ended <-chan error) error {
	if len(ended) > 0 {
		return errors.Join(errors.New("a request for a device ended during the turn"), <-ended)
	}
	return nil
}

// startDeviceWaiters blocks until a request for each selector is queued. The channel gets a value
// for each one that has failed, or was granted and released.
func startDeviceWaiters(ctx context.Context, p *product, selectors []string) (<-chan error, error) {
	countQueued := func() (float64, error) {
		return measure.Metric(ctx, p.authority.Ops, "concurrency_lease_acquire_total", `result="queued"`)
	}
	before, err := countQueued()
	if err != nil {
		return nil, err
	}
	ended := make(chan error, len(selectors))
	for _, selector := range selectors {
		go func() {
			h, err := p.clients[waitingNode].AcquireAny(ctx, []string{selector}, client.Wait(time.Hour))
			if err == nil {
				err = releaseAndWait(ctx, h)
			}
			ended <- err
		}()
	}
	err = retryUntilSuccess(ctx, func() error {
		queued, err := countQueued()
		isComplete := int(queued-before) >= len(selectors)
		if err != nil || isComplete || len(ended) > 0 {
			return err
		}
		return fmt.Errorf("only %.0f of %d requests for a device are queued", queued-before, len(selectors))
	})
	return ended, errors.Join(err, checkStillWaiting(ended))
}

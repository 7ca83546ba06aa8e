package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/e2e/crowd"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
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

// errTwoHolders is a broken promise. No busy machine excuses it.
var errTwoHolders = errors.New("the lock does not exclude")

// acquire blocks until the caller holds its lock. The token must grow from holder to holder. It is
// zero if the system has no tokens.
type acquire func(ctx context.Context, caller int) (token uint64, release func(context.Context) error, err error)

// lockWork acquires and releases locks, and checks that each has one holder at a time. The delay of
// pairs is that of acquire and release together. The delay of a queue is that of a hand-on: from the
// call that releases until the next caller has acquired. The delay of acquires leaves out the release.
func lockWork(r row, lock acquire, meters ...meter) *work {
	witnesses := make([]lockObserver, r.callers)
	pair := func(ctx context.Context, caller int, hold time.Duration) (time.Duration, error) {
		w, began := &witnesses[caller], time.Now()
		switch r.kind {
		case queue:
			w = &witnesses[0]
		case cold, acquires: // tokens of different locks have no order
			w = &lockObserver{}
		}
		token, release, err := lock(ctx, caller)
		if err != nil {
			return 0, fmt.Errorf("acquire: %w", err)
		}
		acquired := time.Since(began)
		handOn, err := w.recordAcquire(token, began)
		if err != nil {
			return 0, err
		}
		time.Sleep(hold)
		w.recordRelease()
		if err := release(ctx); err != nil {
			return 0, fmt.Errorf("release: %w", err)
		}
		switch r.kind {
		case queue:
			return handOn, nil
		case acquires:
			return acquired, nil
		}
		return time.Since(began), nil
	}
	return &work{
		meters: meters,
		do:     func(ctx context.Context, caller int) (time.Duration, error) { return pair(ctx, caller, 0) },
		// A holder that stays for a moment meets the second holder, if there is one.
		warm: func(ctx context.Context, caller int) (time.Duration, error) {
			return pair(ctx, caller, time.Millisecond)
		},
	}
}

// lockObserver sees every holder of one lock.
type lockObserver struct {
	mu    sync.Mutex
	held  bool
	token uint64
	left  time.Time
}

// recordAcquire returns how long the caller has waited since the last holder left.
func (w *lockObserver) recordAcquire(token uint64, asked time.Time) (time.Duration, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case w.held:
		return 0, fmt.Errorf("%w: tokens %d and %d hold it at once", errTwoHolders, w.token, token)
	case token <= w.token && w.token != 0:
		return 0, fmt.Errorf("%w: token %d follows token %d", errTwoHolders, token, w.token)
	}
	w.held, w.token = true, token
	return min(time.Since(asked), time.Since(w.left)), nil
}

func (w *lockObserver) recordRelease() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.held, w.left = false, time.Now()
}

// measureRecalls times the acquire of a scope that another node has just used three times.
func measureRecalls(prefix string) func(context.Context, *lab, row) (*work, error) {
	return func(_ context.Context, l *lab, _ row) (*work, error) {
		p, err := l.product()
		if err != nil {
			return nil, err
		}
		w := &work{meters: p.meters(), finish: func(ctx context.Context, _ int) error { return p.awaitNoHolds(ctx) }}
		w.do = func(ctx context.Context, _ int) (time.Duration, error) {
			s, err := scope.Parse(prefix + l.newLockName())
			for i := 0; i < 3 && err == nil; i++ {
				_, err = timeAcquire(ctx, p.clients[0], s, releaseAndWait)
			}
			if err != nil {
				return 0, err
			}
			return timeAcquire(ctx, p.clients[1], s, releaseAndWait)
		}
		return w, nil
	}
}

// timeAcquire acquires and releases s, and returns how long the acquire took.
func timeAcquire(ctx context.Context, c *client.Client, s scope.Scope, release release) (time.Duration, error) {
	began := time.Now()
	h, err := c.Acquire(ctx, s, client.Wait(waitTimeout))
	if err != nil {
		return 0, err
	}
	took := time.Since(began)
	return took, release(ctx, h)
}

// leasesOfNode is how many leases one operation renews.
const leasesOfNode = 10

// heartbeatWorkload lets nodes of package crowd renew their sessions as fast as they can. A sidecar cannot do
// that: it waits for its interval.
func heartbeatWorkload(ctx context.Context, l *lab, r row) (*work, error) {
	p, err := l.product()
	if err != nil {
		return nil, err
	}
	c, err := crowd.Gather(ctx, p.authority, crowd.Config{Prefix: fmt.Sprint("turn-", l.turns), Nodes: r.callers, TTL: 15 * time.Second, Interval: 3 * time.Second})
	if err != nil {
		return nil, err
	}
	held := make([][leasesOfNode]*pb.LeaseRef, r.callers)
	err = c.Each(func(caller int, n *crowd.Node) (err error) {
		for i := 0; i < leasesOfNode && err == nil; i++ {
			held[caller][i], err = n.Hold(fmt.Sprintf("%s%s-%d", freeScopes, l.lockName(r, caller), i), n.Name)
		}
		return err
	})
	return &work{
		meters: p.meters(),
		do:     timeOperation(func(_ context.Context, caller int) error { return c.Nodes[caller].Renew() }),
		finish: func(context.Context, int) error { // a release fails if its lease was lost
			return c.Each(func(caller int, n *crowd.Node) (err error) {
				for _, ref := range held[caller] {
					err = errors.Join(err, n.Release(ref))
				}
				return err
			})
		},
	}, err
}

// etcdNode has a connection, a stream and leases of its own.
type etcdNode struct {
	client *clientv3.Client
	stream etcdserverpb.Lease_LeaseKeepAliveClient
	leases []clientv3.LeaseID
}

// etcdKeepAlives sends the renewals of a node together, and then awaits their answers.
func etcdKeepAlives(ctx context.Context, l *lab, r row) (*work, error) {
	e, err := l.etcd()
	if err != nil {
		return nil, err
	}
	all := make([]etcdNode, r.callers)
	for i := range all {
		if err := all[i].grantLeases(ctx, e.address); err != nil {
			return nil, err
		}
	}
	return &work{
		meters: []meter{newProcessMeter("etcd", e.PID())},
		do:     timeOperation(func(_ context.Context, caller int) error { return all[caller].renewLeases() }),
		finish: func(ctx context.Context, _ int) (err error) {
			for _, n := range all {
				err = errors.Join(err, n.revokeLeases(ctx))
			}
			return err
		},
	}, nil
}

func (n *etcdNode) grantLeases(ctx context.Context, address string) (err error) {
	n.client, err = clientv3.New(clientv3.Config{Context: ctx, Endpoints: []string{address}, Logger: zap.NewNop()})
	if err != nil {
		return err
	}
	for range leasesOfNode {
		granted, err := n.client.Grant(ctx, int64(waitTimeout.Seconds())) // the first must last until all nodes have joined
		if err != nil {
			return err
		}
		n.leases = append(n.leases, granted.ID)
	}
	n.stream, err = etcdserverpb.NewLeaseClient(n.client.ActiveConnection()).LeaseKeepAlive(ctx)
	return err
}

func (n *etcdNode) renewLeases() error {
	for _, id := range n.leases {
		if err := n.stream.Send(&etcdserverpb.LeaseKeepAliveRequest{ID: int64(id)}); err != nil {
			return err
		}
	}
	for range n.leases {
		if answer, err := n.stream.Recv(); err != nil {
			return err
		} else if answer.TTL <= 0 {
			return fmt.Errorf("lease %x has expired", answer.ID)
		}
	}
	return nil
}

func (n *etcdNode) revokeLeases(ctx context.Context) error {
	for _, id := range n.leases {
		if _, err := n.client.Revoke(ctx, id); err != nil {
			return err
		}
	}
	return n.client.Close()
}

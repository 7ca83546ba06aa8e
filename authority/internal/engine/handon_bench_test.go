package engine_test

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/authority/internal/engine"
	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// BenchmarkHandOn is one release of a scope for which so many wait, 64 of them
// with priorities of their own, until the next one is granted durably. What it
// costs must not grow with the queue.
func BenchmarkHandOn(b *testing.B) {
	for _, s := range listStores() {
		for _, waiters := range []int{100, 1_000, 10_000} {
			b.Run(fmt.Sprintf("%s/waiters=%d", s.name, waiters), func(b *testing.B) {
				q := newBenchQueue(b, s, waiters)
				took := make([]time.Duration, 0, b.N)
				for range b.N {
					began := time.Now()
					q.handOn(b)
					took = append(took, time.Since(began))
					q.enqueueRequest(b, 0) // the queue stays as long as it was
				}
				slices.Sort(took)
				var sum time.Duration
				for _, d := range took {
					sum += d
				}
				b.ReportMetric(float64(len(took))/sum.Seconds(), "grants/s")
				b.ReportMetric(float64(took[len(took)/2].Microseconds()), "p50-us")
				b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "p99-us")
			})
		}
	}
}

// benchQueue is one scope with a holder and those who wait behind it.
type benchQueue struct {
	engine  *engine.Engine
	node    *node
	scope   scope.Scope
	lease   string
	epoch   epoch.Epoch
	granted atomic.Pointer[waitqueue.Waiter] // the request that was granted last
}

func newBenchQueue(b *testing.B, s namedStore, waiters int) *benchQueue {
	b.Helper()
	q := &benchQueue{scope: environmentScope(b, "hot")}
	o := newOptions(clock.System())
	o.OnCommit = func(_ []decide.Command, out decide.Outcome) {
		for _, w := range out.Served {
			q.granted.Store(&w)
		}
	}
	q.engine = startEngine(b, s.open(b), o)
	q.node = registerNode(b, q.engine, "node-a")
	b.Cleanup(q.startHeartbeats(b.Context()))
	a := acquireScope(b, q.engine, q.node, q.scope)
	q.lease, q.epoch = q.node.lease, a.Epoch
	var group errgroup.Group
	group.SetLimit(256)
	for i := range waiters {
		group.Go(func() error {
			q.enqueueRequest(b, i)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		b.Fatal(err)
	}
	b.ResetTimer()
	return q
}

// startHeartbeats keeps the session alive until it is told to stop.
func (q *benchQueue) startHeartbeats(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		every := time.NewTicker(time.Second)
		defer every.Stop()
		for {
			select {
			case <-every.C:
				_, _ = q.engine.Beat(ctx, lease.Beat{Session: q.node.session, Nonce: q.node.nonce})
			case <-ctx.Done():
				return
			}
		}
	}()
	return func() {
		cancel()
		<-done
	}
}

// enqueueRequest enqueues one request; the first 64 have a priority of their own.
func (q *benchQueue) enqueueRequest(b *testing.B, i int) {
	priority := 0
	if i <= waitqueue.MaxPriority {
		priority = i
	}
	r, err := q.engine.Do(context.Background(), decide.Command{
		Command: newCommandID("node-a"),
		Action: decide.Submit(decide.Submission{
			Nonce: q.node.nonce,
			Wait:  time.Hour,
			Waiter: waitqueue.Waiter{
				ID:            ulid.Make().String(),
				Session:       q.node.session,
				Node:          q.node.name,
				Purpose:       lease.Work,
				Mode:          lease.ModeQueue,
				Priority:      priority,
				Holder:        lease.Holder{Kind: lease.HolderController, ID: q.node.name},
				ScopeRequests: []waitqueue.ScopeRequest{{Scope: q.scope, Units: 1, Lease: ulid.Make().String()}},
			},
		}),
	})
	if err != nil || r.Answer.Code != lease.Queued {
		b.Error(r.Answer.Code, r.Answer.Detail, err)
	}
}

func (q *benchQueue) handOn(b *testing.B) {
	r, err := q.engine.Do(context.Background(), decide.Command{
		Command: newCommandID("node-a"),
		Action: decide.Release(q.scope, lease.ReleaseRequest{
			Session: q.node.session, Nonce: q.node.nonce, Lease: q.lease, Epoch: q.epoch,
			Why: lease.Released,
		}),
	})
	if err != nil || r.Answer.Code != lease.Done {
		b.Fatal(r.Answer.Code, r.Answer.Detail, err)
	}
	q.lease, q.epoch = q.granted.Load().ScopeRequests[0].Lease, q.epoch+1
}

package engine_test

import (
	"fmt"
	"sync/atomic"
	"testing"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"
	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/authority/internal/engine/decide"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

// BenchmarkGrantCrowd is the time from the release of a whole pool until all of its waiters are granted durably.
func BenchmarkGrantCrowd(b *testing.B) {
	for _, s := range listStores() {
		for _, waiters := range []int{100, 1_000, 2_000} {
			b.Run(fmt.Sprintf("%s/waiters=%d", s.name, waiters), func(b *testing.B) {
				for range b.N {
					grantCrowd(b, s, waiters)
				}
			})
		}
	}
}

func grantCrowd(b *testing.B, s namedStore, waiters int) {
	b.StopTimer()
	var served atomic.Int64
	allServed := make(chan struct{})
	o := newOptions(clock.System())
	pool := policy
	pool.Requirement = lease.Capacity
	pool.Capacity = waiters
	o.Policies = func(scope.Scope) lease.Policy { return pool }
	o.OnCommit = func(_ []decide.Command, out decide.Outcome) {
		if len(out.Served) > 0 && served.Add(int64(len(out.Served))) == int64(waiters) {
			close(allServed)
		}
	}
	q := &benchQueue{scope: environmentScope(b, "pool"), engine: startEngine(b, s.open(b), o)}
	q.node = registerNode(b, q.engine, "node-a")
	defer q.startHeartbeats(b.Context())()
	run := func(a decide.Action) lease.Answer {
		r, err := q.engine.Do(b.Context(), decide.Command{Command: newCommandID("node-a"), Action: a})
		require.NoError(b, err)
		return r.Answer
	}
	first := run(decide.Submit(decide.Submission{Nonce: q.node.nonce, Waiter: newRequestForUnits(q, waiters)})).Lease
	ref := lease.Ref{Session: q.node.session, Nonce: q.node.nonce, Lease: first.ID, Epoch: first.Epoch}
	run(decide.Claim(q.scope, ref))
	enqueueCrowd(b, q, waiters)

	b.StartTimer()
	require.Equal(b, lease.Done, run(decide.Release(q.scope, lease.ReleaseRequest{Ref: ref, Why: lease.Released})).Code)
	<-allServed
	b.StopTimer()
}

func enqueueCrowd(b *testing.B, q *benchQueue, waiters int) {
	var group errgroup.Group
	group.SetLimit(256)
	for range waiters {
		group.Go(func() error {
			q.enqueueRequest(b, 0)
			return nil
		})
	}
	require.NoError(b, group.Wait())
}

func newRequestForUnits(q *benchQueue, units int) waitqueue.Waiter {
	return waitqueue.Waiter{
		ID:            ulid.Make().String(),
		Session:       q.node.session,
		Node:          q.node.name,
		Purpose:       lease.Work,
		Mode:          lease.ModeQueue,
		Holder:        lease.Holder{Kind: lease.HolderController, ID: q.node.name},
		ScopeRequests: []waitqueue.ScopeRequest{{Scope: q.scope, Units: units, Lease: ulid.Make().String()}},
	}
}

package lease_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

// setupAfterFailedBuild returns a scope on which 41 has succeeded, and 43 has started.
func setupAfterFailedBuild(t *testing.T) *testbed {
	b := setup(t)
	b.registerNodes("a")
	b.c.Scope.Epoch = 6
	b.c.Scope.Ordinal = 41
	b.c.Scope.Started = lease.StartedOrdinal{Ordinal: 43, Epoch: 6}
	return b
}

func (b *testbed) acquireBuild(r lease.AcquireRequest) lease.Answer {
	r.Session, r.Nonce = "a", "a"
	r.LeaseID = "L1"
	r.Holder = lease.Holder{Kind: lease.HolderRun, ID: "build"}
	if r.Purpose == "" {
		r.Purpose = lease.Work
	}
	return b.applyChange(lease.Acquire(b.facts, b.policy, b.c, r))
}

func TestStartedOrdinal_RefusesAnOlderBuild(t *testing.T) {
	t.Parallel()
	for ordinal, name := range map[uint64]string{42: "above the success", 40: "below the success"} {
		t.Run(name, func(t *testing.T) {
			a := setupAfterFailedBuild(t).acquireBuild(lease.AcquireRequest{Ordinal: ordinal})
			require.Equal(t, lease.Outdated, a.Reason)
			require.Contains(t, a.Detail, "a run with ordinal 43 has already started")
			require.Contains(t, a.Detail, "41 to repeat the highest success")
		})
	}
}

func TestStartedOrdinal_RisesOnlyWithTheGrantOfANewerBuild(t *testing.T) {
	t.Parallel()
	unchanged := lease.StartedOrdinal{Ordinal: 43, Epoch: 6}
	for name, tc := range map[string]struct {
		request lease.AcquireRequest
		want    uint64
	}{
		"a newer build":       {lease.AcquireRequest{Ordinal: 44}, 44},
		"a retry":             {lease.AcquireRequest{Ordinal: 43}, 43},
		"a higher rollback":   {lease.AcquireRequest{Ordinal: 44, Rollback: true}, 44},
		"no ordinal":          {request: lease.AcquireRequest{}},
		"the highest success": {request: lease.AcquireRequest{Ordinal: 41}},
		"a rollback":          {request: lease.AcquireRequest{Ordinal: 42, Rollback: true}},
		"a shared lease":      {request: lease.AcquireRequest{Ordinal: 44, Options: lease.RequestOptions{Shared: true}}},
		"a check":             {request: lease.AcquireRequest{Ordinal: 44, Purpose: lease.Reconcile}},
	} {
		t.Run(name, func(t *testing.T) {
			b := setupAfterFailedBuild(t)
			if tc.request.Purpose == lease.Reconcile {
				b.c.Scope.State = lease.Blocked
			}
			a := b.acquireBuild(tc.request)
			require.Equal(t, lease.Acquired, a.Code, a.Detail)
			want := unchanged
			if tc.want != 0 {
				want = lease.StartedOrdinal{Ordinal: tc.want, Epoch: a.Epoch}
			}
			require.Equal(t, want, b.c.Scope.Started)
			require.EqualValues(t, 41, b.c.Scope.Ordinal)
		})
	}
}

func TestStartedOrdinal_IsTakenBackByALoweringThatRaisesNothing(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct{ from, to, success uint64 }{
		"above the success": {43, 42, 41},
		"below the success": {43, 30, 30},
		"from the success":  {41, 30, 30},
		"to none":           {43, 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			b := setupAfterFailedBuild(t)
			lower := func() lease.Code {
				return b.applyChange(lease.LowerOrdinal(b.facts, b.c, lease.LowerOrdinalRequest{From: tc.from, To: tc.to})).Code
			}
			require.Equal(t, lease.Done, lower())
			require.Equal(t, tc.success, b.c.Scope.Ordinal)
			require.Zero(t, b.c.Scope.Started)
			require.Equal(t, lease.AlreadyEnded, lower())
		})
	}
}

func TestStartedOrdinal_IsNotLoweredFromAnotherNumber(t *testing.T) {
	t.Parallel()
	b := setupAfterFailedBuild(t)
	_, a := lease.LowerOrdinal(b.facts, b.c, lease.LowerOrdinalRequest{From: 44, To: 41})
	require.Equal(t, lease.WrongOrdinal, a.Reason)
	require.Equal(t, "from 44: the highest ordinal that has succeeded is 41, and the highest that has started is 43", a.Detail)
}

func TestStartedOrdinal_MergesInAnyOrder(t *testing.T) {
	t.Parallel()
	type state = lease.OrdinalState
	lowering := lease.Lowering{Epoch: 7, Count: 1, Held: "7"}
	ofHolder := state{Started: lease.StartedOrdinal{Ordinal: 1000, Epoch: 7}}
	retried := state{Started: lease.StartedOrdinal{Ordinal: 1000, Epoch: 8}}
	lowered := state{Epoch: 6, Lowering: lowering}
	next := state{Epoch: 6, Lowering: lowering, Started: lease.StartedOrdinal{Ordinal: 43, Epoch: 8}}
	for name, tc := range map[string]struct{ a, b, want state }{
		"the higher one":         {ofHolder, state{Started: next.Started}, ofHolder},
		"the later grant":        {ofHolder, retried, retried},
		"a lowering":             {ofHolder, lowered, lowered},
		"a grant after it":       {ofHolder, next, next},
		"one that has missed it": {retried, lowered, state{Epoch: 6, Lowering: lowering, Started: retried.Started}},
	} {
		t.Run(name, func(t *testing.T) {
			require.Equal(t, tc.want, tc.a.Merge(tc.b))
			require.Equal(t, tc.want, tc.b.Merge(tc.a))
		})
	}
}

package inmemory_test

import (
	"io"
	"iter"
	"strconv"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
)

func TestTheSameCallsGiveTheSameCommits(t *testing.T) {
	play := func() []memory.Commit {
		w := newWorld(t)
		r := w.start(inmemory.Config{})
		holder, waiter := w.register(r, "holder"), w.register(r, "waiter")
		for i := range 10 {
			holder.acquire(0, strconv.Itoa(i))
			waiter.acquire(time.Hour, strconv.Itoa(i))
		}
		w.db.Restore(w.db.Snapshot(), memory.Dump)
		for range 100 {
			w.second(waiter)
		}
		require.Equal(t, 20, w.grants)
		return w.commits
	}
	require.Equal(t, play(), play())
}

// suspendable runs one call of a replica as a coroutine.
type suspendable struct {
	step  memory.Step
	yield func(struct{}) bool
}

func (s *suspendable) hook(p memory.Point) error {
	if s.yield != nil && p.Call == "Transact" && p.Step == s.step {
		s.yield(struct{}{})
	}
	return nil
}

// begin runs call up to the step.
func (s *suspendable) begin(call func()) (finish func()) {
	next, finish := iter.Pull(func(yield func(struct{}) bool) {
		s.yield = yield
		call()
	})
	next()
	return finish
}

func TestTwoReplicasGrantAScopeOnce(t *testing.T) {
	for _, step := range []memory.Step{memory.StepBegin, memory.StepLocked, memory.StepLoaded, memory.StepCommit, memory.StepAnswer} {
		t.Run(string(step), func(t *testing.T) {
			w := newWorld(t)
			var codes []lease.Code
			first, second := &suspendable{step: step}, &suspendable{step: memory.StepWait}
			a := w.register(w.start(inmemory.Config{Hook: first.hook}), "a")
			b := w.register(w.start(inmemory.Config{Hook: second.hook}), "b")
			acquire := func(s session) {
				answer := s.acquire(0, "lock")
				codes = append(codes, answer.Code)
			}
			finishFirst := first.begin(func() { acquire(a) })
			finishSecond := second.begin(func() { acquire(b) })
			finishFirst()
			finishSecond()
			require.ElementsMatch(t, []lease.Code{lease.Acquired, lease.Busy}, codes)
			require.Equal(t, 1, w.grants)
		})
	}
}

func TestACommandWhoseAnswerIsLostRunsOnce(t *testing.T) {
	w, lose := newWorld(t), false
	var last inmemory.Outcome
	n := w.register(w.start(inmemory.Config{
		Committed: func(o inmemory.Outcome) { last = o },
		Hook: func(p memory.Point) error {
			if lose && p.Call == "Transact" && p.Step == memory.StepAnswer {
				lose = false
				return io.EOF
			}
			return nil
		},
	}), "node")
	lose = true
	require.Equal(t, lease.Acquired, n.acquire(0, "lock").Code)
	require.True(t, last.Results[0].Replayed)
	require.Equal(t, 1, w.grants)
}

func TestAWrongPolicyIsRefused(t *testing.T) {
	_, err := inmemory.New(inmemory.Config{Policy: policy.Config{Rules: []policy.Rule{{Match: "acme/*", MinTTL: time.Hour}}}})
	require.ErrorContains(t, err, "min_ttl")
}

// BenchmarkFiveMinutes has 300 sweeps, 300 heartbeats and 150 commands on a new database.
func BenchmarkFiveMinutes(b *testing.B) {
	for b.Loop() {
		w := newWorld(b)
		n := w.register(w.start(inmemory.Config{}), "node")
		for range 75 {
			held := n.acquire(0, "lock").Lease
			for range 4 {
				w.second(n)
			}
			n.release(held)
		}
	}
}

// The release locks one scope, so only a follow-up transaction can grant both.
func TestASecondLookRunsBeforeTheCallReturns(t *testing.T) {
	w := newWorld(t)
	r := w.start(inmemory.Config{})
	holder, waiter := w.register(r, "holder"), w.register(r, "waiter")
	held := holder.acquire(0, "a").Lease
	require.Equal(t, lease.Queued, waiter.acquire(time.Hour, "a", "b").Code)
	holder.release(held)
	require.Equal(t, 3, w.grants)
}

package resethook_test

import (
	"context"
	"maps"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/process/resethook"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// The times of a fakeLab. Its tests run in a synctest bubble, where a sleep advances a fake clock.
const (
	every     = time.Minute
	checkTime = time.Second
)

// fakeLab is the authority, and the keeper of every node.
type fakeLab struct {
	t     *testing.T
	limit int            // of checks at once
	dirty []lease.Record // it refuses to grant these

	mu                   sync.Mutex
	epochs               map[scope.Scope]epoch.Epoch
	checks               map[string]int // by the name of the device
	running, mostRunning int
	listings             int
}

func newFakeLab(t *testing.T, limit int, names ...string) *fakeLab {
	l := &fakeLab{t: t, limit: limit, epochs: map[scope.Scope]epoch.Epoch{}, checks: map[string]int{}}
	for _, name := range names {
		l.epochs[l.device(name)] = 0
	}
	return l
}

func (l *fakeLab) device(name string) scope.Scope {
	s, err := scope.Parse("acme/device:" + name)
	require.NoError(l.t, err)
	return s
}

func (l *fakeLab) hook(name string, every time.Duration) resethook.Hook {
	match, err := scope.ParsePattern("acme/device:" + name)
	require.NoError(l.t, err)
	return resethook.Hook{Match: match, Every: every}
}

// startNode watches until the test ends, and returns the log above the level debug.
func (l *fakeLab) startNode(hooks ...resethook.Hook) *observer.ObservedLogs {
	core, logs := observer.New(zap.InfoLevel)
	runner := resethook.New(resethook.Config{Hooks: hooks, Clock: clock.System(), Log: zap.New(core), Registerer: prometheus.NewRegistry()})
	done := make(chan error, 1)
	go func() { done <- runner.Watch(l.t.Context(), l, l) }()
	l.t.Cleanup(func() { require.NoError(l.t, <-done) })
	return logs
}

// checksAfter lets time pass, and returns the number of checks of each device so far.
func (l *fakeLab) checksAfter(d time.Duration) map[string]int {
	<-time.After(d)
	synctest.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.checks)
}

func (l *fakeLab) runJob(name string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.epochs[l.device(name)]++
}

func (l *fakeLab) ToClean(context.Context, []string) ([]lease.Record, error) { return l.dirty, nil }

func (l *fakeLab) ListIdleDevices(_ context.Context, pattern string) (idle []lease.Record, mayCheck int, _ error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.listings++
	for _, s := range slices.SortedFunc(maps.Keys(l.epochs), scope.Scope.Compare) {
		if scope.Match(pattern, s.String()) {
			idle = append(idle, lease.Record{Scope: s, Epoch: l.epochs[s]})
		}
	}
	return idle, l.limit - l.running, nil
}

func (l *fakeLab) Acquire(_ context.Context, r node.Request) (node.Notice, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	assert.Equal(l.t, lease.Clean, r.Purpose)
	assert.Zero(l.t, r.Wait)
	if r.Expected == nil || *r.Expected != l.epochs[r.Scope] {
		return node.Notice{}, &keeper.RefusedError{}
	}
	l.epochs[r.Scope]++
	l.checks[r.Scope.Name()]++
	l.running++
	l.mostRunning = max(l.mostRunning, l.running)
	return node.Notice{Scope: r.Scope, Epoch: l.epochs[r.Scope]}, nil
}

func (l *fakeLab) Release(context.Context, ownership.Key, node.Ending) (node.Notice, error) {
	return node.Notice{}, nil
}

func (l *fakeLab) AwaitEnd(context.Context, ownership.Key) error {
	<-time.After(checkTime)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.running--
	return nil
}

func TestHealthCheck_RunsOncePerInterval(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLab(t, 1, "new")
		l.startNode(l.hook("*", every))
		require.Empty(t, l.checksAfter(every-time.Second))
		require.Equal(t, map[string]int{"new": 1}, l.checksAfter(time.Second))
		require.Equal(t, map[string]int{"new": 4}, l.checksAfter(3*(every+checkTime)))
		require.Equal(t, 5, l.listings, "one for each round")
	})
}

func TestHealthCheck_SkipsAUsedDevice(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLab(t, 2, "idle", "used")
		l.startNode(l.hook("*", every))
		l.checksAfter(every / 2)
		l.runJob("used")
		require.Equal(t, map[string]int{"idle": 1}, l.checksAfter(every))
		require.Equal(t, map[string]int{"idle": 2, "used": 1}, l.checksAfter(every))
	})
}

func TestHealthCheck_LeavesADeviceToOneNode(t *testing.T) {
	t.Parallel()
	for _, offset := range []time.Duration{0, checkTime / 2, every / 3} {
		synctest.Test(t, func(t *testing.T) {
			l := newFakeLab(t, 1, "a", "b", "c")
			for range 3 {
				l.startNode(l.hook("*", every))
				l.checksAfter(offset)
			}
			for name, checks := range l.checksAfter(10 * every) {
				require.InDelta(t, 9.5, checks, 0.5, "%s with nodes that start %s apart", name, offset)
			}
			require.Len(t, l.checks, 3)
			require.Equal(t, 1, l.mostRunning)
		})
	}
}

func TestHealthCheck_BoundsTheChecksOfANode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLab(t, 100, "a", "b", "c", "d", "e", "f")
		l.startNode(l.hook("*", every))
		require.Len(t, l.checksAfter(every+2*checkTime), 6)
		require.Equal(t, 4, l.mostRunning)
	})
}

func TestHealthCheck_FollowsTheFirstHookThatMatches(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLab(t, 3, "plain", "slow", "other")
		l.startNode(l.hook("plain", 0), l.hook("slow", 3*every), l.hook("*", every))
		require.Equal(t, map[string]int{"slow": 1, "other": 3}, l.checksAfter(3*every+every/2))
	})
}

func TestWatch_NeitherChecksWithoutEveryNorLogsRefusals(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newFakeLab(t, 1, "idle")
		l.dirty = []lease.Record{{Scope: l.device("drained")}}
		logs := l.startNode(l.hook("*", 0))
		require.Empty(t, l.checksAfter(10*every))
		require.Zero(t, l.listings)
		require.Empty(t, logs.All())
	})
}

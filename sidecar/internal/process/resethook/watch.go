package resethook

import (
	"context"
	"errors"
	"os"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/forgeyard/concurrency/shared/epoch"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// Timing of the polls of the authority. Its hint only shortens the wait.
const (
	pollInterval = 5 * time.Second
	pollTimeout  = 5 * time.Second
)

// Authority says which scopes wait for a reset, and which devices are idle.
type Authority interface {
	ToClean(ctx context.Context, patterns []string) ([]lease.Record, error)
	// ListIdleDevices returns the idle devices that match the pattern, and how many may be checked at once.
	ListIdleDevices(ctx context.Context, pattern string) (idle []lease.Record, mayCheck int, err error)
}

// Keeper acquires and releases scopes. It calls Clean during the release.
type Keeper interface {
	Acquire(ctx context.Context, r node.Request) (node.Notice, error)
	Release(ctx context.Context, key ownership.Key, e node.Ending) (node.Notice, error)
	AwaitEnd(ctx context.Context, key ownership.Key) error
}

// Wake makes Watch poll now.
func (c *Runner) Wake() {
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// Watch resets the scopes that wait for a reset, each under a lease of its own with a new epoch.
// It also checks idle devices. It blocks until ctx ends.
func (c *Runner) Watch(ctx context.Context, authority Authority, k Keeper) error {
	var running sync.WaitGroup
	defer running.Wait()
	taken := newScopeSet()
	var scheduled *[]Hook
	stopChecks := func() {}
	timer := c.cfg.Clock.NewTimer(pollInterval)
	defer timer.Stop()
	for {
		if hooks := c.hooks.Load(); hooks != scheduled {
			stopChecks()
			scheduled = hooks
			stopChecks = startChecks(ctx, &running, authority, healthChecker{Runner: c, hooks: *hooks, keeper: k, taken: taken})
		}
		for _, s := range c.listDirtyScopes(ctx, authority) {
			if taken.addScope(s) {
				running.Go(func() {
					defer taken.remove(s)
					c.acquireAndReset(ctx, k, node.ScopeRequest{Scope: s})
				})
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-c.wake:
		case <-timer.C():
		}
		timer.Reset(pollInterval)
	}
}

// startChecks runs a copy of base for each hook that heals. stop lets the running checks finish.
func startChecks(ctx context.Context, running *sync.WaitGroup, authority Authority, base healthChecker) (stop func()) {
	base.authority = authority
	base.schedule, stop = context.WithCancel(ctx)
	for i, h := range base.hooks {
		if h.Heals() {
			checker := base
			checker.hook = i
			running.Go(func() { checker.runRounds(ctx) })
		}
	}
	return stop
}

// listDirtyScopes returns the scopes that wait for a reset, or none if the authority is
// unreachable.
func (c *Runner) listDirtyScopes(ctx context.Context, authority Authority) []scope.Scope {
	patterns := listPatterns(c.Hooks())
	if len(patterns) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pollTimeout)
	defer cancel()
	records, err := authority.ToClean(ctx, patterns)
	if err != nil {
		c.cfg.Log.Debug("ask for scopes to clean", zap.String("node", c.cfg.Node), zap.Error(err))
	}
	out := make([]scope.Scope, 0, len(records))
	for _, r := range records {
		out = append(out, r.Scope)
	}
	return out
}

// acquireAndReset acquires the scope and releases it, which runs the hook. It never waits for the
// scope. It returns the epoch of its lease, or 0 if it got none.
func (c *Runner) acquireAndReset(ctx context.Context, k Keeper, ask node.ScopeRequest) epoch.Epoch {
	t, err := k.Acquire(ctx, node.Request{
		ScopeRequest: ask,
		Purpose:      lease.Clean,
		UID:          uint32(os.Getuid()),
		Binding:      c.cfg.Self,
		Holder:       node.ResetHookHolder(),
	})
	if err != nil {
		c.logNotCleaned(ask.Scope, err)
		return 0
	}
	_, err = k.Release(ctx, t.Key, node.Ending{})
	if err == nil {
		err = k.AwaitEnd(ctx, t.Key)
	}
	if err != nil {
		c.logNotCleaned(ask.Scope, err)
	}
	return t.Epoch
}

func (c *Runner) logNotCleaned(s scope.Scope, err error) {
	level := zap.InfoLevel
	if _, isRefusal := errors.AsType[*keeper.RefusedError](err); isRefusal { // the keeper has logged it
		level = zap.DebugLevel
	}
	c.cfg.Log.Log(level, "scope not cleaned here", zap.Stringer("scope", s), zap.String("node", c.cfg.Node), zap.Error(err))
}

// scopeSet has the scopes that are being reset.
type scopeSet struct {
	mu  sync.Mutex
	has map[scope.Scope]bool
}

func newScopeSet() *scopeSet { return &scopeSet{has: map[scope.Scope]bool{}} }

// addScope reports whether s is new.
func (t *scopeSet) addScope(s scope.Scope) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.has[s] {
		return false
	}
	t.has[s] = true
	return true
}

func (t *scopeSet) remove(s scope.Scope) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.has, s)
}

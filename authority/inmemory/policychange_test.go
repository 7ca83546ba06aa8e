package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/text/conffile"
)

// startWithRule starts a replica whose policy has one rule for all scopes of a kind.
func (w *world) startWithRule(kind, rule string) *inmemory.Replica {
	var cfg inmemory.Config
	require.NoError(w.t, conffile.Parse(&cfg.Policy, []byte(`rules: [{match: "acme/`+kind+`:*", `+rule+`}]`)))
	return w.start(cfg)
}

func (s session) acquireInMode(kind string, mode lease.Mode, wait time.Duration) lease.Answer {
	a, _, err := s.at.Nodes.Acquire(s.t.Context(), s.caller, inmemory.Acquisition{
		Request:       s.request(),
		ID:            s.at.NewID(),
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: "job"},
		Mode:          mode,
		Wait:          wait,
		ScopeRequests: []inmemory.ScopeRequest{{Scope: "acme/" + kind + ":deploy", Lease: s.at.NewID()}},
	})
	require.NoError(s.t, err)
	return a
}

// Promise: No job starts beside an exclusive lease because a reload has changed the requirement or mode of its scope.
// Limit: In a workflow group, a job with its own --mode allow-parallel starts beside it.
func TestAnExclusiveLeaseStaysAloneUnderEveryLaterPolicy(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"custom", "workflow-group"} {
		for _, rule := range []string{"mode: allow-parallel", "requirement: none", "requirement: capacity, capacity: 3"} {
			t.Run(kind+"/"+rule, func(t *testing.T) {
				w := newWorld(t)
				s := w.register(w.start(inmemory.Config{}), "runner")
				first := s.acquireInMode(kind, "", 0)
				s.at = w.startWithRule(kind, rule)
				require.Equal(t, lease.Busy, s.acquireInMode(kind, "", 0).Code)
				require.Equal(t, lease.Queued, s.acquireInMode(kind, "", time.Minute).Code)
				s.release(first.Lease)
				require.Contains(t, s.labelsInSet(), "deploy", "the waiter has it")
				require.Equal(t, lease.Acquired, s.acquireInMode(kind, "", 0).Code)
			})
		}
	}
}

func TestAllowParallelStartsBesideALeaseOfTheSamePolicy(t *testing.T) {
	t.Parallel()
	for rule, modes := range map[string][2]lease.Mode{
		"mode: allow-parallel": {lease.ModeQueue, ""},
		"mode: queue":          {"", lease.ModeAllowParallel},
	} {
		w := newWorld(t)
		s := w.register(w.startWithRule("workflow-group", rule), "runner")
		require.True(t, s.acquireInMode("workflow-group", modes[0], 0).Lease.Exclusive, rule)
		require.Equal(t, lease.Acquired, s.acquireInMode("workflow-group", modes[1], 0).Code, rule)
	}
}

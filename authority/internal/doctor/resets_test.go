package doctor

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestUnreconciled_LeavesADeviceToItsHookUntilTheResetIsOverdue(t *testing.T) {
	t.Parallel()
	board, err := scope.Parse("acme/device:board-1")
	require.NoError(t, err)
	for name, c := range map[string]struct {
		hasHook  bool
		waited   time.Duration
		findings int
	}{"a hook": {true, time.Minute, 0}, "no hook": {false, time.Minute, 1}, "overdue": {true, 6 * time.Minute, 1}} {
		now := time.Now()
		f := &facts{
			policy:       func(scope.Scope) lease.Policy { return lease.Policy{OnUncleanEnd: lease.CleanAfter} },
			hasResetHook: func(scope.Scope) bool { return c.hasHook },
			records: indexSurvey(store.Survey{
				Now: now, Scopes: []lease.Record{{Scope: board, State: lease.Blocked}}, Unsettled: []lease.Lease{{Scope: board, EndedAt: now.Add(-c.waited)}},
			}),
		}
		require.Len(t, checkUnreconciled(f).findings, c.findings, name)
		gauge := newBlockedScopeGauge(prometheus.NewRegistry())
		gauge.updateFromFacts(f)
		require.Len(t, gauge.series, c.findings, name)
	}
}

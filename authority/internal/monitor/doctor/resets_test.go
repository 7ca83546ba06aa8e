package doctor

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/fleet/inventory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/reservation"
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
			policyInForce: func(lease.Record) lease.Policy { return lease.Policy{OnUncleanEnd: lease.CleanAfter} },
			hasResetHook:  func(scope.Scope) bool { return c.hasHook },
			records: indexSurvey(store.Survey{
				Now:       now,
				Scopes:    []lease.Record{{Scope: board, State: lease.Blocked}},
				Unsettled: []lease.Lease{{Scope: board, EndedAt: now.Add(-c.waited)}},
			}),
		}
		require.Len(t, checkUnreconciled(f).findings, c.findings, name)
		gauge := newBlockedScopeGauge(prometheus.NewRegistry())
		gauge.updateFromFacts(f)
		require.Len(t, gauge.series, c.findings, name)
	}
}

func TestUnreconciled_ExpectsNoResetOfAnUnlistedDevice(t *testing.T) {
	t.Parallel()
	typo, err := scope.Parse("acme/device:borad-1")
	require.NoError(t, err)
	now := time.Now()
	f := &facts{
		slack:         time.Minute,
		policy:        func(scope.Scope) lease.Policy { return lease.Policy{OnUncleanEnd: lease.CleanAfter} },
		policyInForce: func(lease.Record) lease.Policy { return lease.Policy{OnUncleanEnd: lease.ReconcileAfter} },
		hasResetHook:  func(scope.Scope) bool { return true },
		records: indexSurvey(store.Survey{
			Now:       now,
			Scopes:    []lease.Record{{Scope: typo, State: lease.Blocked}},
			Unsettled: []lease.Lease{{Scope: typo, EndedAt: now}},
		}),
	}
	require.Len(t, checkUnreconciled(f).findings, 1)
}

func TestUnreconciled_ReportsAFailingResetDuringItsRetries(t *testing.T) {
	t.Parallel()
	board, err := scope.Parse("acme/device:board-1")
	require.NoError(t, err)
	now := time.Now()
	failed := lease.Lease{Scope: board, EndedAt: now.Add(-time.Second), Marks: lease.Marks{"reset-attempt": "10"}}
	retry := lease.Lease{Scope: board, Purpose: lease.Clean, Node: "lab"}
	for name, held := range map[string][]lease.Lease{"just after a retry": nil, "during a retry": {retry}} {
		f := &facts{
			slack:         time.Minute,
			policyInForce: func(lease.Record) lease.Policy { return lease.Policy{OnUncleanEnd: lease.CleanAfter} },
			hasResetHook:  func(scope.Scope) bool { return true },
			records: indexSurvey(store.Survey{
				Now:       now,
				Scopes:    []lease.Record{{Scope: board, State: lease.Blocked}},
				Unsettled: []lease.Lease{failed},
				Leases:    held,
			}),
		}
		require.False(t, isBeingReset(f, f.judgeClosedScopes()[board], failed.EndedAt), name)
		found := checkUnreconciled(f).findings[0]
		require.Contains(t, found.Advice, "It returns to service when a retry succeeds", name)
		require.Equal(t, "forgeyard explain "+board.String(), found.Command, name)
	}
}

func TestResets_AloneReportsADeviceThatHeals(t *testing.T) {
	t.Parallel()
	board, err := scope.Parse("acme/device:board-1")
	require.NoError(t, err)
	now := time.Now()
	for evidence, ended := range map[string]lease.Lease{
		"has failed 10 times": {Scope: board, EndedAt: now, Marks: lease.Marks{"reset-attempt": "10"}},
		"its host was down":   {Scope: board, EndedAt: now.Add(-time.Hour), Marks: lease.Marks{"host-down": ""}},
	} {
		f := &facts{
			inventory:     inventory.New([]*inventory.Device{{Scope: board}}),
			policyInForce: func(lease.Record) lease.Policy { return lease.Policy{OnUncleanEnd: lease.CleanAfter} },
			hasResetHook:  func(scope.Scope) bool { return true },
			records: indexSurvey(store.Survey{
				Now:       now,
				Scopes:    []lease.Record{{Scope: board, State: lease.Blocked}},
				Unsettled: []lease.Lease{ended},
				Calls:     []lease.Evidence{{Effect: effect.Effect{Scope: board, State: effect.Unknown}}},
			}),
		}
		require.Contains(t, checkDeviceResets(f).findings[0].Evidence, evidence)
		require.Empty(t, checkUnreconciled(f).findings)
		require.Empty(t, checkUnknownCalls(f).findings)
		gauge := newBlockedScopeGauge(prometheus.NewRegistry())
		gauge.updateFromFacts(f)
		require.Empty(t, gauge.series)

		f.Reservations = []reservation.Reservation{{Kind: reservation.Drain, On: board.String(), State: reservation.Active}}
		require.Empty(t, checkDeviceResets(f).findings)
	}
}

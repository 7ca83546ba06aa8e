package doctor

import (
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestChecks_LeaveATimedBlockAloneUntilItIsOverdue(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		timed := policy.Config{Version: 2, Rules: []policy.Rule{{Match: prod, ReopenAfter: new(time.Hour)}}}
		b.Policies.Replace(timed)
		b.node.CutConnection(b.held)
		survey, err := b.store.Survey(t.Context(), maxRows)
		require.NoError(t, err)
		now := survey.Now

		for waited, want := range map[time.Duration]int{50 * time.Minute: 0, 90 * time.Minute: 0, 3 * time.Hour: 1} {
			survey.Now = now.Add(waited)
			f := &facts{
				policyInForce: b.Core.FindPolicyInForce,
				hasResetHook:  func(scope.Scope) bool { return false },
				records:       indexSurvey(survey),
			}
			require.Len(t, checkUnreconciled(f).findings, want, waited)
			require.Len(t, checkUnknownCalls(f).findings, want, waited)
			gauge := newBlockedScopeGauge(prometheus.NewRegistry())
			gauge.updateFromFacts(f)
			require.Len(t, gauge.series, want, waited)
		}
	})
}

func TestBlockedScopeGauge_NamesATimedBlockOnceItNeedsACheck(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.Policies.Replace(policy.Config{Version: 2, Rules: []policy.Rule{{Match: prod, ReopenAfter: new(time.Hour)}}})
		b.node.CutConnection(b.held)
		b.runChecks()
		require.Empty(t, b.doctor.blocked.series)

		claim := operator.OperatorClaim{CommandID: b.Core.Config().NewID(), Scope: prod, Reason: "the rollout still runs"}
		_, _, err := b.Operator.Reconcile(t.Context(), replicatest.Admin(), claim)
		require.NoError(t, err)
		b.runChecks()
		require.EqualValues(t, 1, b.Sum("concurrency_blocked_scope", "scope", prod))
		require.EqualValues(t, Warning, b.Sum("forgeyard_doctor_severity", "check", "unreconciled"))
	})
}

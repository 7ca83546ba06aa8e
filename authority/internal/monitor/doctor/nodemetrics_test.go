package doctor

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

func TestCountByNode_CountsLeasesByKindAndStateAndOnlyStandbys(t *testing.T) {
	t.Parallel()
	const controller, run = lease.HolderController, lease.HolderRun
	s := newFleetSurvey()
	s.addNode(t, "a", time.Second, 5)
	s.addNode(t, "b", time.Second, 0)
	for i, kind := range []lease.HolderKind{controller, controller, run, run, run} {
		s.Leases[i].Holder.Kind = kind
		s.Waiters = append(s.Waiters, waitqueue.Waiter{
			Session:       "b",
			Holder:        lease.Holder{Kind: controller},
			ScopeRequests: []waitqueue.ScopeRequest{{Scope: s.Leases[i].Scope}},
		})
	}
	s.Leases[3].State = lease.Draining
	s.Leases[4].Session = "" // a keep

	counts := countByNode(s.toFacts(), nil)
	a, b := nodeLabels{"a", "acme"}, nodeLabels{"b", "acme"}
	require.Equal(t, map[leaseLabels]int{
		{a, scope.Custom, controller, lease.Live}: 2,
		{a, scope.Custom, run, lease.Live}:        1,
		{a, scope.Custom, run, lease.Draining}:    1,
	}, counts.leases)
	require.Equal(t, map[standbyLabels]int{{b, scope.Custom}: 2}, counts.standbys)
}

func TestCountByNode_BoundsTheFindingsOfACheck(t *testing.T) {
	t.Parallel()
	var v verdict
	v.addFinding(Warning, "This names no node.")
	for i := range 2 * maxUnwellNodeSeries {
		v.addFinding(Warning, "It is late.").withNode(lease.Session{Node: fmt.Sprint("node-", i)})
	}
	require.Len(t, countByNode(&facts{}, []verdict{v}).findings, maxUnwellNodeSeries)
}

func TestNodeMetrics_FollowTheLatestRun(t *testing.T) {
	t.Parallel()
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		b := newBench(t, db)
		b.renewedAgo(b.node, b.Timing.MaxTTL)
		b.runChecks()
		require.EqualValues(t, 1, b.Sum("forgeyard_node_leases", "node", "node-a", "scope_kind", "environment", "state", "live"))
		require.EqualValues(t, 1, b.Sum("forgeyard_node_findings", "node", "node-a", "check", "renewals"))

		b.timeOutCall("Survey")
		b.runChecks()
		require.Empty(t, b.doctor.currentRun().byNode.leases, "another replica may know a newer owner")
	})
}

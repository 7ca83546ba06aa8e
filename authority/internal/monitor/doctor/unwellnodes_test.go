package doctor

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// fleetSurvey has nodes with the times of an installed sidecar.
type fleetSurvey struct{ store.Survey }

func newFleetSurvey() *fleetSurvey {
	return &fleetSurvey{store.Survey{Now: time.Date(2026, 1, 2, 15, 0, 0, 0, time.UTC)}}
}

func (s *fleetSurvey) addNode(t *testing.T, name string, renewedAgo time.Duration, leases int) {
	const ttl = 15 * time.Second
	s.Sessions = append(s.Sessions, lease.Session{
		ID:        name,
		Node:      name,
		Tenants:   []string{"acme"},
		TTL:       ttl,
		Grace:     lease.DefaultGrace,
		ExpiresAt: s.Now.Add(ttl - renewedAgo),
	})
	for i := range leases {
		held, err := scope.Parse(fmt.Sprintf("acme/custom:%s-%d", name, i))
		require.NoError(t, err)
		s.Leases = append(s.Leases, lease.Lease{Scope: held, Session: name, State: lease.Live, Purpose: lease.Work})
	}
}

func (s *fleetSurvey) toFacts() *facts {
	return &facts{
		records: indexSurvey(s.Survey),
		rules:   lease.Facts{Now: s.Now, LockDelay: 2 * time.Second},
		policy:  func(scope.Scope) lease.Policy { return lease.Policy{} },
	}
}

func TestFindUnwellNodes_NamesOnlyTheUncertainNodeWithItsTimes(t *testing.T) {
	t.Parallel()
	s := newFleetSurvey()
	s.addNode(t, "edge-7", 10*time.Second, 1)
	s.addNode(t, "well", time.Second, 1)
	found := findUnwellNodes(s.toFacts()).nodes
	require.Len(t, found, 1)
	require.Equal(t, "edge-7", found[0].name)
	require.Equal(t, s.Now.Add(-time.Second), found[0].uncertainSince)
	require.Equal(t, map[scope.Scope]time.Time{s.Leases[0].Scope: s.Now.Add(127 * time.Second)}, found[0].leaseEnds)
}

func TestFindUnwellNodes_KeepsNodesAtRiskWithinItsBounds(t *testing.T) {
	t.Parallel()
	s := newFleetSurvey()
	for i := range 3 {
		s.addNode(t, fmt.Sprint("crashed-", i), time.Hour, 0)
	}
	s.addNode(t, "busy", 11*time.Second, maxScopesPerNode+4)
	for i := range maxUnwellNodeSeries + 1 {
		s.addNode(t, fmt.Sprint("cut-off-", i), 10*time.Second, 1)
	}
	found := findUnwellNodes(s.toFacts())
	require.Len(t, found.nodes, maxUnwellNodeSeries)
	require.Len(t, found.nodes[0].leaseEnds, maxScopesPerNode)
	require.Equal(t, []int{2, 3, 4}, []int{found.omittedAtRisk, found.omittedOthers, found.omittedScopes})
}

func TestFindUnwellNodes_WaitsAfterAnOutageOfTheAuthority(t *testing.T) {
	t.Parallel()
	s := newFleetSurvey()
	s.addNode(t, "edge-7", time.Minute, 1)
	f := s.toFacts()
	f.pause.from = s.Now.Add(-time.Second)
	require.Empty(t, findUnwellNodes(f).nodes)
}

package access_test

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/scope"
)

// It is not parallel, because it counts allocations.
func TestMayAcquire_AllocatesAsMuchFor2000GrantsAsFor20(t *testing.T) {
	own, _ := scope.Parse("acme/environment:team1-prod")
	other, _ := scope.Parse("acme/environment:prod")
	countAllocations := func(count int) float64 {
		grants := []access.NodeGrant{{Match: "runner-*"}}
		for i := count; i > 0; i-- {
			pattern := fmt.Sprintf("acme/environment:team%d-*", i)
			grants[0].Acquire = append(grants[0].Acquire, pattern)
			grants = append(grants, access.NodeGrant{Match: fmt.Sprintf("team%d-*", i), Acquire: []string{pattern}})
		}
		var nodes access.Nodes
		nodes.Replace(grants)
		return testing.AllocsPerRun(100, func() {
			require.NoError(t, nodes.MayAcquire("runner-1", own))
			require.NoError(t, nodes.MayAcquire("team1-a", own))
			require.Error(t, nodes.MayAcquire("team2-a", own))
			require.Error(t, nodes.MayAcquire("runner-1", other))
		})
	}
	require.Equal(t, countAllocations(20), countAllocations(2000))
}

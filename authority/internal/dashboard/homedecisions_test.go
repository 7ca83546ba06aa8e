package dashboard

import (
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/shared/rules/auditaction"
)

func TestSelectHomeDecisions_LeavesHalfOfTheRowsToOperators(t *testing.T) {
	t.Parallel()
	onNode := []auditRow{{Action: "scope-reopened", Actor: "controller:dns on node n1"}}
	byOperator := []auditRow{{Action: "scope-reopened", Actor: "person:ada"}}
	rows := func(onNodes, byOperators int) []auditRow {
		return slices.Concat(slices.Repeat(onNode, onNodes), slices.Repeat(byOperator, byOperators))
	}
	require.Equal(t, rows(6, 0), selectHomeDecisions(rows(50, 0)))
	require.Equal(t, rows(5, 1), selectHomeDecisions(rows(50, 1)))
	require.Equal(t, rows(3, 3), selectHomeDecisions(rows(50, 50)))
	require.Equal(t, rows(1, 5), selectHomeDecisions(rows(1, 50)))
}

func TestSelectHomeDecisions_LeavesOutJoinTokens(t *testing.T) {
	t.Parallel()
	made := auditRow{Action: auditaction.JoinTokenMade}
	revoked := auditRow{Action: auditaction.JoinTokenRevoked}
	reopened := auditRow{Action: auditaction.ScopeReopened, Actor: "person:oncall-1"}
	decided := append(slices.Repeat([]auditRow{made, revoked}, homeRows), reopened)
	require.Equal(t, []auditRow{reopened}, selectHomeDecisions(decided))
}

func TestDecisionCache_LoadsOnceForEachBoardAndRights(t *testing.T) {
	t.Parallel()
	user := func(name string, role access.Role, tenant string) access.Operator {
		return access.Operator{Name: name, Roles: []access.Role{role}, Tenants: []string{tenant}}
	}
	boardAt := time.Now()
	for name, tc := range map[string]struct {
		boardAt time.Time
		user    access.Operator
		loads   int
	}{
		"the same rights": {boardAt, user("oncall-2", access.Read, "*"), 1},
		"one tenant":      {boardAt, user("oncall-1", access.Read, "acme"), 2},
		"an admin":        {boardAt, user("oncall-1", access.Admin, "*"), 2},
		"a newer board":   {boardAt.Add(time.Second), user("oncall-1", access.Read, "*"), 2},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			loads := 0
			load := func() ([]auditRow, error) {
				loads++
				return nil, nil
			}
			var cache decisionCache
			_, err := cache.getOrLoad(boardAt, user("oncall-1", access.Read, "*"), load)
			require.NoError(t, err)
			_, err = cache.getOrLoad(tc.boardAt, tc.user, load)
			require.NoError(t, err)
			require.Equal(t, tc.loads, loads)
		})
	}
}

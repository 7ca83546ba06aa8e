package dashboard

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/lease"
)

func TestSelectHomeDecisions_LeavesHalfOfTheRowsToOperators(t *testing.T) {
	t.Parallel()
	onNode := []auditRow{{Audit: lease.Audit{Action: "scope-reopened", Actor: "controller:dns on node n1"}}}
	byOperator := []auditRow{{Audit: lease.Audit{Action: "scope-reopened", Actor: "person:ada"}}}
	rows := func(onNodes, byOperators int) []auditRow {
		return slices.Concat(slices.Repeat(onNode, onNodes), slices.Repeat(byOperator, byOperators))
	}
	require.Equal(t, rows(6, 0), selectHomeDecisions(rows(50, 0)))
	require.Equal(t, rows(5, 1), selectHomeDecisions(rows(50, 1)))
	require.Equal(t, rows(3, 3), selectHomeDecisions(rows(50, 50)))
	require.Equal(t, rows(1, 5), selectHomeDecisions(rows(1, 50)))
}

package recovery

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
)

func TestListRestrictions_KeepsARemovalBeforeTheLastDecision(t *testing.T) {
	t.Parallel()
	removedAt := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	facts := ListRestrictions([]Lost{{Decisions: []NodeDecision{
		{Name: "a", To: store.NodeRemoved, At: removedAt},
		{Name: "a", To: store.NodeRevoked, At: removedAt.Add(time.Minute)},
		{Name: "b", To: store.NodeRevoked, At: removedAt.Add(time.Minute)},
	}}})
	require.Len(t, facts, 2)
	require.Equal(t, removedAt, facts[0].Node.AdmitFrom)
	require.Zero(t, facts[1].Node.AdmitFrom)
}

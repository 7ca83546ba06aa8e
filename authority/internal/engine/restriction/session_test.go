package restriction_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/shared/lease"
)

func newSessionRows(id string) restriction.Rows {
	s := lease.Session{ID: id, Node: "young", Tenants: []string{"acme"}, TTL: time.Minute, Registered: atMinute(1)}
	return restriction.Rows{Sessions: []lease.Session{s}}
}

func TestSet_KeepsTheLastSessionOfANode(t *testing.T) {
	t.Parallel()
	var known restriction.Set
	require.Len(t, known.Learn(newSessionRows("first")), 1)
	require.Empty(t, known.Learn(newSessionRows("first")))
	last := known.Learn(newSessionRows("second"))
	require.Equal(t, last, known.List())
}

func TestMerge_StoresOnlyASessionThatAFailoverHasLost(t *testing.T) {
	t.Parallel()
	var known restriction.Set
	fact := known.Learn(newSessionRows("lost"))[0]
	newMerger := func() restriction.Merger {
		loss := &lease.DataLoss{At: atMinute(2), AllTenants: true}
		return restriction.Merger{Facts: lease.Facts{Now: atMinute(3), DataLoss: loss}}
	}

	sessions := newMerger().Merge(fact, restriction.Stored{}).Sessions
	require.Len(t, sessions, 1)
	require.Equal(t, lease.SessionReplaced, sessions[0].End)
	require.Equal(t, atMinute(2), sessions[0].EndedAt)

	for name, change := range map[string]func(*restriction.Merger){
		"the database has it":       func(m *restriction.Merger) { m.Case.Sessions = map[string]lease.Session{"lost": {}} },
		"it may have been deleted":  func(m *restriction.Merger) { m.Facts.Now = atMinute(1).Add(restriction.MaxSessionAge) },
		"no data loss":              func(m *restriction.Merger) { m.Facts.DataLoss = nil },
		"every node has reported":   func(m *restriction.Merger) { m.Facts.DataLoss.AllTenants = false },
		"a restore":                 func(m *restriction.Merger) { m.Facts.DataLoss.NeedsOperator = true },
		"an operator has ended one": func(m *restriction.Merger) { m.Facts.DataLoss.EndedAt = atMinute(3) },
	} {
		m := newMerger()
		change(&m)
		require.Zero(t, m.Merge(fact, restriction.Stored{}), name)
	}
}

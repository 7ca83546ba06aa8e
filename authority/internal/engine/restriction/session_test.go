package restriction_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/engine/restriction"
	"github.com/forgeyard/concurrency/shared/lease"
)

func newSessionRows(age time.Duration) restriction.Rows {
	s := lease.Session{ID: "lost", Node: "young", TTL: time.Minute, Registered: atMinute(1), ExpiresAt: atMinute(1).Add(age)}
	return restriction.Rows{Sessions: []lease.Session{s}}
}

func newMergerAfterAFailover() restriction.Merger {
	loss := &lease.DataLoss{At: atMinute(2), AllTenants: true}
	return restriction.Merger{Facts: lease.Facts{Now: atMinute(3), DataLoss: loss}}
}

func mergeNewSession(m restriction.Merger) lease.Change {
	var known restriction.Set
	return m.Merge(known.Learn(newSessionRows(time.Minute))[0], restriction.Stored{})
}

func TestSet_LearnsOnlyANewSessionAndOnlyOnce(t *testing.T) {
	var known restriction.Set
	require.Empty(t, known.Learn(newSessionRows(restriction.MaxSessionAge)))
	rows := newSessionRows(time.Minute)
	require.Len(t, known.Learn(rows), 1)
	require.Zero(t, testing.AllocsPerRun(10, func() { known.Learn(rows) }))
}

func TestMerge_StoresALostSessionAsEndedAtTheFailover(t *testing.T) {
	t.Parallel()
	sessions := mergeNewSession(newMergerAfterAFailover()).Sessions
	require.Len(t, sessions, 1)
	require.Equal(t, lease.SessionReplaced, sessions[0].End)
	require.Equal(t, atMinute(2), sessions[0].EndedAt)
}

func TestMerge_StoresASessionThatNobodyWaitsForAsEndedEarlier(t *testing.T) {
	t.Parallel()
	for name, loss := range map[string]lease.DataLoss{
		"every node has reported":   {At: atMinute(2)},
		"a restore":                 {At: atMinute(2), AllTenants: true, NeedsOperator: true},
		"an operator has ended one": {At: atMinute(2), AllTenants: true, EndedAt: atMinute(3)},
	} {
		m := newMergerAfterAFailover()
		m.Facts.DataLoss = &loss
		require.Less(t, mergeNewSession(m).Sessions[0].EndedAt, loss.At, name)
	}
}

func TestMerge_LeavesASessionAloneThatMayNotBeLost(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(*restriction.Merger){
		"the database has it":      func(m *restriction.Merger) { m.Case.Sessions = map[string]lease.Session{"lost": {}} },
		"it may have been deleted": func(m *restriction.Merger) { m.Facts.Now = atMinute(1).Add(restriction.MaxSessionAge) },
		"no data loss":             func(m *restriction.Merger) { m.Facts.DataLoss = nil },
	} {
		m := newMergerAfterAFailover()
		change(&m)
		require.Zero(t, mergeNewSession(m), name)
	}
}

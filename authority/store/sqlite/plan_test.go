package sqlite_test

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/sqlitetest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/sqlite"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// What has ended stays for weeks. No transaction and no list may read all of it: neither a
// whole table, nor every lease that a scope ever had.
func TestNoQueryReadsWhatHasEnded(t *testing.T) {
	t.Parallel()
	s, err := sqlitetest.Open(t.Context(), config(t))
	require.NoError(t, err)
	defer s.Close()
	whole := regexp.MustCompile(`^SCAN (l|lease|e|effect|w|waiter|p|a|place|r|reservation|i|idempotency|command|audit|s|session|c|scope)$`)
	for _, query := range sqlite.Queries() {
		plan, err := s.Plan(t.Context(), query)
		require.NoError(t, err, query)
		for _, step := range plan {
			table := whole.FindString(step)
			if slices.Contains(plan, strings.Replace(table, "SCAN", "CO-ROUTINE", 1)) {
				table = "" // rows that were selected before
			}
			history := table != "" || strings.HasSuffix(step, "lease_epoch (scope_id=?)") || strings.HasSuffix(step, "PRIMARY KEY (id<?)")
			require.False(t, history, "%s\n%s", query, strings.Join(plan, "\n"))
		}
	}
	sc, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	for _, f := range []store.LeaseFilter{{Ended: true}, {Ended: true, Scope: sc}, {Ended: true, After: &store.Cursor{}}, {Ended: true, Scope: sc, After: &store.Cursor{}}} {
		plan, err := s.Plan(t.Context(), sqlite.LeasesQuery(f))
		require.NoError(t, err)
		require.NotContains(t, strings.Join(plan, "\n"), "TEMP B-TREE", "it is read in order, up to its limit")
	}
}

func TestEndedLeases_AreReadInTheOrderOfTheList(t *testing.T) {
	t.Parallel()
	s, err := sqlitetest.Open(t.Context(), config(t))
	require.NoError(t, err)
	defer s.Close()
	plan, err := s.Plan(t.Context(), sqlite.LeasesQuery(store.LeaseFilter{Ended: true, State: lease.Ended, Node: "node-7"}))
	require.NoError(t, err)
	require.Equal(t, []string{"SCAN l"}, plan)
}

func TestLeasesOfAShortPeriod_AreFoundByTheIndexOfEnds(t *testing.T) {
	t.Parallel()
	s, err := sqlitetest.Open(t.Context(), config(t))
	require.NoError(t, err)
	defer s.Close()
	filter := store.LeaseFilter{Ended: true, AliveAfter: time.Unix(1, 0), AcquiredBefore: time.Unix(2, 0), After: &store.Cursor{}}
	plan, err := s.Plan(t.Context(), sqlite.FewEndsQuery(filter))
	require.NoError(t, err)
	require.Equal(t, "SEARCH l USING PRIMARY KEY (id=?)", plan[0])
	require.Contains(t, strings.Join(plan, "\n"), "lease_tombstone (ended_at>?)")
	require.NotContains(t, plan, "SCAN l")
}

func TestPrune_ReadsTheOldestRowsByAnIndex(t *testing.T) {
	t.Parallel()
	s, err := sqlitetest.Open(t.Context(), config(t))
	require.NoError(t, err)
	defer s.Close()
	for _, statement := range sqlite.PruneStatements() {
		steps, err := s.Plan(t.Context(), statement)
		require.NoError(t, err, statement)
		plan := strings.Join(steps, "\n")
		require.Regexp(t, `^SEARCH \w+ USING (INTEGER )?PRIMARY KEY`, plan, statement)
		require.Regexp(t, `SEARCH r USING (COVERING )?INDEX \w+ \(.*<\?\)`, plan, statement)
		require.NotContains(t, plan, "TEMP B-TREE", statement)
	}
}

func TestLastLeases_ReadsNewestRowsByIndex(t *testing.T) {
	t.Parallel()
	s, err := sqlitetest.Open(t.Context(), config(t))
	require.NoError(t, err)
	defer s.Close()
	steps, err := s.Plan(t.Context(), sqlite.LastLeasesQuery)
	require.NoError(t, err)
	plan := strings.Join(steps, "\n")
	require.Regexp(t, `SEARCH l USING .*\(id=\?\)`, plan)
	require.Contains(t, plan, "lease_epoch (scope_id=?)")
	require.Equal(t, 1, strings.Count(plan, "TEMP B-TREE FOR ORDER BY"), "only the result is sorted:\n%s", plan)
}

func TestLastJobs_ReadsThreeRowsOfEachScopeByIndex(t *testing.T) {
	t.Parallel()
	s, err := sqlitetest.Open(t.Context(), config(t))
	require.NoError(t, err)
	defer s.Close()
	steps, err := s.Plan(t.Context(), sqlite.LastJobsQuery)
	require.NoError(t, err)
	plan := strings.Join(steps, "\n")
	require.Regexp(t, `SEARCH c USING .*\(id=\?\)`, plan)
	require.Regexp(t, `SEARCH l USING .*\(id=\?\)`, plan)
	require.Equal(t, 2, strings.Count(plan, "lease_ended_job (scope_id=? AND <expr>=?)"), plan)
	require.Contains(t, plan, "lease_epoch (scope_id=? AND epoch=?)")
	require.Equal(t, 1, strings.Count(plan, "TEMP B-TREE FOR ORDER BY"), "only the result is sorted:\n%s", plan)
}

func TestSet_LooksKnownIDsUpInTheSmallRows(t *testing.T) {
	t.Parallel()
	s, err := sqlitetest.Open(t.Context(), config(t))
	require.NoError(t, err)
	defer s.Close()
	steps, err := s.Plan(t.Context(), sqlite.SessionRequestsQuery)
	require.NoError(t, err)
	plan := strings.Join(steps, "\n")
	require.Regexp(t, `SEARCH p .*PRIMARY KEY \(waiter=\?\)`, plan)
	require.Contains(t, plan, "place_of_session (session=?)")
}

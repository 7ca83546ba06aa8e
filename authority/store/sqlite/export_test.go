package sqlite

import (
	"context"
	"regexp"
	"time"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/internal/sqlread"
	"github.com/forgeyard/concurrency/authority/store/storetest"
)

// Waited counts the writes that wait for their turn, and the heartbeats that ever had to wait for the writer.
func (s *Store) Waited() int64 { return max(s.writes.Load()-1, 0) + s.write.Stats().WaitCount }

// Queries are those of every transaction, by which a grant gets slower with what is stored,
// and those of lists.
func Queries() []string {
	out := append(writerStatements(), effectsOfScope, unsettledAnywhere, unsettledByID, dueScopesQuery, sqlread.WorkQuery,
		surveyLeases, surveyUnsettled, surveyCalls, surveyWaiters, surveyReservations, surveySessions, namedSessions, surveyClosed, namedScopes, reservationsOnScopes,
		declaredHooksQuery, busyScopes, leasesOnScopes)
	for _, q := range storetest.QueriesOfWhatIsAlive(listDialect()) {
		out = append(out, q.Text)
	}
	return out
}

// PruneStatements are those of all of PruneSteps.
func PruneStatements() (out []string) {
	for _, rule := range listPruneRules(store.Retention{Machines: time.Hour}, time.Time{}) {
		out = append(out, rule.buildDelete())
	}
	return out
}

// LeasesQuery is the query of Leases.
func LeasesQuery(f store.LeaseFilter) string {
	return listDialect().Leases(sqlread.LeaseColumns, f).Parts()[0].Text
}

// FewEndsQuery is LeasesQuery for a period in which few leases have ended.
func FewEndsQuery(f store.LeaseFilter) string {
	d := listDialect()
	d.FewEnds = true
	return d.Leases(sqlread.LeaseColumns, f).Parts()[0].Text
}

// LastLeasesQuery is the query of LastLeases.
const LastLeasesQuery = lastLeases

// LastJobsQuery is the query of LastJobs.
const LastJobsQuery = lastJobs

// Plan tells how SQLite would read what the query asks for.
func (s *Store) Plan(ctx context.Context, query string) ([]string, error) {
	bare := regexp.MustCompile(`\?\d*|:[a-z]+`).ReplaceAllString(query, "NULL")
	rows, err := s.read.QueryContext(ctx, "EXPLAIN QUERY PLAN "+bare)
	return collectRows(rows, err, func(r sqlread.Row) (string, error) {
		var id, parent, unused int
		var detail string
		err := r.Decode(&id, &parent, &unused, &detail)
		return detail, err
	})
}

const SessionRequestsQuery = sessionRequests

package scale_test

import (
	"database/sql"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/rules/waitqueue"
	"github.com/forgeyard/concurrency/shared/scope"
)

const (
	leasesPerScope = 10
	// busyShare says that one lease in so many is of the busy node, and another one of the busy scope.
	busyShare  = 20
	busyNode   = "node-busy"
	oneJobNode = "node-once"
	agedPeriod = 360 * 24 * time.Hour
)

func busyScope() string { return knownScope(0) }

// agedStore writes the history of a year with bulk SQL: ended leases with one audit line each, and for each
// scope one request that was granted and one idempotency key. The authority would take hours for it.
type agedStore struct {
	b          testing.TB
	tx         *sql.Tx
	isPostgres bool
	scopes     int
	start      time.Time
}

func (s agedStore) fill() {
	if s.isPostgres {
		s.exec(`SET LOCAL session_replication_role = replica`) // no triggers, and no checks of foreign keys
	}
	s.addScopes()
	s.addLeases()
	s.addRequests()
	s.addKeys()
}

func (s agedStore) exec(statement string) {
	_, err := s.tx.ExecContext(s.b.Context(), statement)
	require.NoError(s.b, err)
}

// insertForEachScope inserts the values that row returns.
func (s agedStore) insertForEachScope(into string, row func(i int, sc scope.Scope) string) {
	const batch = 500
	var rows []string
	for i := range s.scopes {
		sc, err := scope.Parse(knownScope(i))
		require.NoError(s.b, err)
		rows = append(rows, "("+row(i, sc)+")")
		if len(rows) == batch || i == s.scopes-1 {
			s.exec(`INSERT INTO ` + into + ` VALUES ` + strings.Join(rows, ","))
			rows = nil
		}
	}
}

func (s agedStore) choose(postgres, sqlite string) string {
	if s.isPostgres {
		return postgres
	}
	return sqlite
}

func (s agedStore) formatID(id [32]byte) string {
	return fmt.Sprintf(s.choose(`'\x%x'`, `x'%x'`), id[:])
}

// formatTime converts an expression in seconds since 1970.
func (s agedStore) formatTime(seconds any) string {
	return fmt.Sprintf(s.choose(`to_timestamp(%v)`, `(%v) * 1000000`), seconds)
}

// timeOf spreads the scopes over the year.
func (s agedStore) timeOf(i int) time.Time {
	return s.start.Add(agedPeriod / time.Duration(s.scopes) * time.Duration(i)).Truncate(time.Second)
}

func (s agedStore) addScopes() {
	s.exec(`CREATE TEMPORARY TABLE numbered (i integer PRIMARY KEY, id ` + s.choose("bytea", "blob") + `, name text)`)
	s.insertForEachScope(`numbered`, func(i int, sc scope.Scope) string { return fmt.Sprintf(`%d, %s, '%s'`, i, s.formatID(sc.ID()), sc) })
	s.exec(fmt.Sprintf(`INSERT INTO scope (id, name, epoch, state, reason) SELECT id, name, %d, 'open', '' FROM numbered`, s.scopes*leasesPerScope))
}

func (s agedStore) addLeases() {
	leases := s.scopes * leasesPerScope
	at := s.formatTime(fmt.Sprintf(`%d + n * %d / %d`, s.start.Unix(), int64(agedPeriod.Seconds()), leases))
	node := fmt.Sprintf(`CASE WHEN n %% %d = 1 THEN '%s' WHEN n = %d THEN '%s' ELSE 'node-' || (n %% 2000) END`, busyShare, busyNode, leases/2, oneJobNode)
	scopeNumber := fmt.Sprintf(`CASE WHEN n %% %d = 0 THEN 0 ELSE n / %d END`, busyShare, leasesPerScope)
	noTime := s.choose(`NULL`, `0`)
	s.exec(fmt.Sprintf(`WITH RECURSIVE numbers (n) AS (SELECT CAST(0 AS bigint) UNION ALL SELECT n + 1 FROM numbers WHERE n < %[1]d - 1)
		INSERT INTO lease (id, scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, epoch, purpose, state, acquired_at,
			claim_by, max_until, drain_until, drain_generation, drain_version, ended_at, end_reason, ended_by, end_detail, unknown_effects)
		SELECT '01H00000' || (100000000000000000 + n), c.id, c.name, %[2]s, true, 'run', 'job-' || n, '01H00000000000000000000000', %[3]s,
			n + 1, 'work', 'ended', %[4]s, %[4]s, %[5]s, %[5]s, 0, 0, %[4]s, 'released', '', '', 0
		FROM numbers CROSS JOIN numbered c WHERE c.i = %[6]s ORDER BY n`,
		leases, s.choose(`'{0}'`, `'[0]'`), node, at, noTime, scopeNumber))
	s.exec(`INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason)
		SELECT ended_at, 'node ' || node, 'released', scope, id, node, epoch, '' FROM lease ORDER BY id`)
}

func (s agedStore) addRequests() {
	idOf := func(i int) string { return fmt.Sprintf("01H1%022d", i) }
	s.insertForEachScope(`waiter (id, session, node, tenants, lineage, several, order_at, state, ended_at, body)`, func(i int, sc scope.Scope) string {
		w := waitqueue.Waiter{
			ID:            idOf(i),
			Node:          busyNode,
			Holder:        lease.Holder{Kind: "run", ID: fmt.Sprint("job-", i)},
			ScopeRequests: []waitqueue.ScopeRequest{{Scope: sc}},
			State:         waitqueue.Granted,
			EnqueuedAt:    s.timeOf(i),
			OrderAt:       s.timeOf(i),
			EndedAt:       s.timeOf(i),
		}
		return fmt.Sprintf(`'%s', '', '%s', '/acme/', '', false, %[3]s, 'granted', %[3]s, '%s'`, w.ID, w.Node, s.formatTime(w.EndedAt.Unix()), store.EncodeWaiter(w))
	})
	s.insertForEachScope(`place (waiter, scope_id, standing, order_at, wait_until, session)`, func(i int, sc scope.Scope) string {
		return fmt.Sprintf(`'%s', %s, 'past', %[3]s, %[3]s, ''`, idOf(i), s.formatID(sc.ID()), s.formatTime(s.timeOf(i).Unix()))
	})
}

func (s agedStore) addKeys() {
	s.insertForEachScope(`idempotency (id, tenant, operation, state, attempt, session, begun_at, ended_at, keep_until, body)`, func(i int, _ scope.Scope) string {
		r := idempotency.Record{
			Name:      idempotency.Name{Tenant: "acme", Operation: "deploy", Subject: "web", Key: fmt.Sprint("key-", i)},
			State:     idempotency.Succeeded,
			Attempt:   fmt.Sprintf("01H2%022d", i),
			BegunAt:   s.timeOf(i),
			EndedAt:   s.timeOf(i),
			KeepUntil: s.timeOf(i).Add(2 * agedPeriod),
		}
		return fmt.Sprintf(`%s, 'acme', 'deploy', 'succeeded', '%s', '', %[3]s, %[3]s, %s, '%s'`,
			s.formatID(r.Name.ID()), r.Attempt, s.formatTime(r.BegunAt.Unix()), s.formatTime(r.KeepUntil.Unix()), store.EncodeKey(r))
	})
}

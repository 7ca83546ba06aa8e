package postgres_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/postgres"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// putLeaseOfRelease03 calls put_leases with the 33 arrays that a replica of 0.3 sends.
const putLeaseOfRelease03 = `SELECT put_leases('{L1}', ARRAY[$1::bytea], ARRAY[$2::text], '{"{0}"}', '{t}', '{run}', '{r}', '{S1}', '{a}', '{1}', '{work}',
	ARRAY[$3::text], '{now}', '{now}', '{NULL}', '{NULL}', '{0}', '{0}', '{NULL}', ARRAY[$4::text], ARRAY[$5::text], '{""}', '{0}',
	'{f}', '{f}', '{f}', '{p}', '{0}', '{f}', '{""}', '{NULL}', '{""}', '{""}')`

func TestMarks_AgreeWithAReplicaOfRelease03(t *testing.T) {
	t.Parallel()
	url, db := newOlderDatabase(t, schemaOfRelease03)
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	id := prod.ID()
	_, err = db.ExecContext(t.Context(), `INSERT INTO scope (id, name, epoch, state, reason) VALUES ($1, $2, 1, 'open', '')`, id[:], prod.String())
	require.NoError(t, err)
	writeAsRelease03 := func(state lease.State, why lease.EndReason, by string) {
		_, err := db.ExecContext(t.Context(), putLeaseOfRelease03, id[:], prod.String(), string(state), string(why), by)
		require.NoError(t, err)
	}
	writeAsRelease03(lease.Live, "", "node a")

	require.NoError(t, postgres.Migrate(t.Context(), url))
	s := open(t, url)
	_, err = s.RegisterReplica(t.Context(), store.Incarnation{ID: "I1", Live: time.Minute})
	require.NoError(t, err)
	read := func() lease.Lease {
		l, err := s.Lease(t.Context(), "L1")
		require.NoError(t, err)
		return *l
	}
	require.Equal(t, "node a", read().GivenBackBy(), "from before the migration")

	require.NoError(t, s.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{prod}}, func(l store.Loaded) (store.Changes, error) {
		c := lease.Case{Scope: l.Scopes[id], Leases: l.Leases[id]}
		c.Leases[0].Marks = lease.Marks{"later": "x"}
		ch := lease.Facts{Now: l.Now, Failover: true}.Forget(lease.Policy{OnUncleanEnd: lease.FreeAfter}, c, "a replica is missing")
		return store.Changes{Leases: ch.Leases}, nil
	}))
	var endedBy, marks string
	require.NoError(t, db.QueryRowContext(t.Context(), `SELECT ended_by, marks FROM lease`).Scan(&endedBy, &marks))
	require.Equal(t, "failover", endedBy, "0.3 reads this as reclaimable")
	require.JSONEq(t, `{"later": "x", "reclaimable": ""}`, marks)

	writeAsRelease03(lease.Draining, lease.HistoryWasCut, "authority")
	require.False(t, read().IsReclaimable(), "the column has a mark too many")
	require.Equal(t, lease.Marks{"later": "x"}, read().CurrentMarks())

	writeAsRelease03(lease.Live, "", "a failover")
	require.Equal(t, lease.Marks{"later": "x", "reclaimed": ""}, read().CurrentMarks(), "the column lacks a mark")
}

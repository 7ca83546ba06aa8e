package postgres_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/jackc/pgx/v5"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/storetest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// pooled is one database behind PgBouncer; who waits is asked directly.
type pooled struct {
	direct records
	pooler string
}

func (p pooled) Open(t testing.TB) store.Store { return open(t, p.pooler) }

func (p pooled) Waiting(t testing.TB) int64 { return p.direct.Waiting(t) }

// TestFC53_ConformanceBehindPgBouncerInTransactionMode runs the whole suite
// through a pooler that hands a server connection to another client after
// every transaction.
//
// Field case FC-53: A pooler stranded advisory locks (https://github.com/goauthentik/authentik/issues/23876). Waiting
// for one blocked CREATE INDEX CONCURRENTLY (https://github.com/flyway/flyway/issues/1654).
// Here: The authority works behind PgBouncer in transaction mode. Waiters hold no transaction open.
func TestFC53_ConformanceBehindPgBouncerInTransactionMode(t *testing.T) {
	behind := harnessBehind(t, pgtest.Bouncer)
	t.Run("suite", func(t *testing.T) { storetest.Run(t, behind) }) // ends before the pooler does
}

// In session mode nothing is taken away. The cases that wait for each other are enough.
func TestPgBouncerInSessionModeWorksToo(t *testing.T) {
	behind := harnessBehind(t, pgtest.SessionBouncer)
	for _, name := range []string{"FC93", "FC94", "FC95"} {
		t.Run(name, func(t *testing.T) { storetest.RunCase(t, behind, name) })
	}
}

func TestDatabase_ReportsAPooler(t *testing.T) {
	for want, s := range map[bool]store.Store{
		true:  harnessBehind(t, pgtest.Bouncer)(t).Open(t),
		false: open(t, newMigratedDatabase(t)),
	} {
		d, err := s.Database(t.Context())
		require.NoError(t, err)
		require.Equal(t, want, d.Pooled)
	}
}

func harnessBehind(t *testing.T, start func(testing.TB, uint16) int) func(testing.TB) storetest.DB {
	t.Helper()
	cfg, err := pgx.ParseConfig(newMigratedDatabase(t))
	require.NoError(t, err)
	port := start(t, cfg.Port)
	return func(t testing.TB) storetest.DB {
		db := newSerializableDatabase(t)
		behind := strings.Replace(db, fmt.Sprintf(":%d/", cfg.Port), fmt.Sprintf(":%d/", port), 1)
		return pooled{direct: recordsOf(t, db), pooler: behind}
	}
}

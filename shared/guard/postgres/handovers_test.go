package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5/pgconn"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	holders              = 20
	connectionsPerHolder = 4
	// rivals is how many holders may wait for their first commits at a time.
	rivals = 2
	// shortTokens is the length of a run without LONG=1.
	shortTokens = 100
)

// Holders replace each other, and each writes until it is refused. LONG=1 runs for ten minutes.
func TestHandovers_KeepTheOrderOfCommits(t *testing.T) {
	t.Parallel()
	for name, isPooled := range map[string]bool{"direct": false, "PgBouncer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHandovers(t, postgres.Script(), isPooled)
			h.isOver = func(token int64) bool { return t.Failed() || token > shortTokens }
			if os.Getenv("LONG") != "" {
				end := time.Now().Add(10 * time.Minute)
				h.isOver = func(int64) bool { return t.Failed() || time.Now().After(end) }
			}
			h.play()

			require.Zero(t, h.countLateWrites())
			require.Positive(t, h.commits.Load())
			require.Positive(t, h.refusals.Load())
			t.Logf("%d tokens, %d commits, %d refusals", h.lastToken.Load(), h.commits.Load(), h.refusals.Load())
		})
	}
}

func TestHandovers_LoseTheirOrderWithoutTheLocks(t *testing.T) {
	t.Parallel()
	withoutLocks := strings.NewReplacer(" FOR SHARE;", ";", "pg_advisory_xact_lock(forgeyard.token_lock", "(forgeyard.token_lock")
	h := newHandovers(t, withoutLocks.Replace(postgres.Script()), false)
	h.reportError = t.Logf // a mark can now change under an open transaction, whose next write then fails
	h.isOver = func(token int64) bool { return token > 10*shortTokens || h.countLateWrites() > 0 }
	h.play()

	require.Positive(t, h.countLateWrites())
}

type handovers struct {
	t  *testing.T
	db *sql.DB
	// isOver is asked before each new token.
	isOver func(token int64) bool
	// reportError takes each error that the guard must not cause.
	reportError func(format string, args ...any)
	// turns has a value for each holder that is not yet to be replaced.
	turns chan struct{}

	lastToken, commits, refusals atomic.Int64
}

func newHandovers(t *testing.T, script string, isPooled bool) *handovers {
	exectest.SkipIfShort(t)
	server, err := pgtest.New(t.Context(), pgtest.Options{Settings: map[string]string{"fsync": "off", "track_commit_timestamp": "on"}})
	require.NoError(t, err)
	t.Cleanup(server.Stop)
	port := server.Port
	if isPooled {
		port = pgtest.Bouncer(t, uint16(port))
	}
	db := open(t, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable&default_query_exec_mode=simple_protocol", port))
	db.SetMaxIdleConns(holders * connectionsPerHolder)
	require.NoError(t, run(t, db, script, `CREATE TABLE orders (token bigint)`, `SELECT forgeyard.fence_table('orders', '`+orders+`')`))
	return &handovers{t: t, db: db, reportError: t.Errorf, turns: make(chan struct{}, rivals)}
}

func (h *handovers) play() {
	ctx, stop := context.WithCancel(h.t.Context())
	defer stop()
	var wg sync.WaitGroup
	for range holders {
		wg.Go(func() {
			for ctx.Err() == nil {
				h.turns <- struct{}{}
				token := h.lastToken.Add(1)
				if h.isOver(token) {
					stop()
				}
				h.hold(ctx, token)
			}
		})
	}
	wg.Wait()
}

// hold writes on all connections until each is refused. After a few commits it lets the next holder come.
func (h *handovers) hold(ctx context.Context, token int64) {
	endTurn := sync.OnceFunc(func() { <-h.turns })
	defer endTurn()
	var commits atomic.Int64
	var wg sync.WaitGroup
	for connection := range connectionsPerHolder {
		random := rand.New(rand.NewPCG(uint64(token), uint64(connection)))
		wg.Go(func() {
			for ctx.Err() == nil && h.write(token, random, &commits) {
				if commits.Load() > token%16 {
					endTurn()
				}
			}
		})
	}
	wg.Wait()
}

// write runs one transaction, and reports whether the holder may go on.
func (h *handovers) write(token int64, random *rand.Rand, commits *atomic.Int64) bool {
	level := isolationLevels[random.IntN(len(isolationLevels))]
	err := run(h.t, h.db, append([]string{isolate(level)}, drawStatements(token, random)...)...)
	failure, _ := errors.AsType[*pgconn.PgError](err)
	hasOldSnapshot := failure != nil && failure.Code == "40001" && level != "READ COMMITTED"
	switch {
	case err == nil:
		commits.Add(1)
		h.commits.Add(1)
	case errors.Is(err, guard.ErrStale):
		h.refusals.Add(1)
		return false
	case !hasOldSnapshot: // such as a deadlock
		h.reportError("token %d under %s: %v", token, level, err)
		return false
	}
	return true
}

func drawStatements(token int64, random *rand.Rand) []string {
	call := fmt.Sprintf(`SELECT forgeyard.fence('%s', %d, 'L%[2]d')`, orders, token)
	callForTwoSlots := fmt.Sprintf(`SELECT forgeyard.fence('%s', %d, 'L%[2]d', '{1,0}')`, orders, token)
	setting := fmt.Sprintf(`SET LOCAL forgeyard.fence = '%s,%d,L%[2]d'`, orders, token)
	insert := fmt.Sprintf(`INSERT INTO orders VALUES (%d)`, token)
	work := fmt.Sprintf(`SELECT pg_sleep(%f)`, random.Float64()*0.01)
	shapes := [][]string{
		{call, insert, work},
		{callForTwoSlots, work, insert},
		{work, call, insert},
		{setting, insert, work, insert},
		{"SAVEPOINT a", call, insert, "ROLLBACK TO a", work, call, insert},
		{setting, "SAVEPOINT a", insert, "ROLLBACK TO a", work, insert},
		{"SAVEPOINT a", call, "RELEASE a", work, insert},
		{call, "SAVEPOINT a", insert, "ROLLBACK TO a", insert, work},
	}
	return shapes[random.IntN(len(shapes))]
}

// countLateWrites counts the rows that were committed after a row with a higher token.
func (h *handovers) countLateWrites() (late int) {
	const query = `SELECT count(*) FROM (
		SELECT token, max(token) OVER (ORDER BY pg_xact_commit_timestamp(xmin), token) AS highest FROM orders
	) AS ordered WHERE token < highest`
	if err := h.db.QueryRow(query).Scan(&late); err != nil {
		h.t.Error(err)
	}
	return late
}

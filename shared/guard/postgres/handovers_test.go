package postgres_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/guard"
	"github.com/forgeyard/concurrency/shared/guard/postgres"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	holders              = 20
	connectionsPerHolder = 4
	// shortRun and longRun are numbers of handovers.
	shortRun = 100
	longRun  = 1000

	// Each connection of a holder pays the invoices of one account, so only two holders can pay an invoice twice.
	// A write to the parent table ledger reaches the guard only with its first row.
	accountsSchema = `
		CREATE TABLE ledger (account int, invoice int, token bigint) PARTITION BY LIST (account);
		CREATE TABLE payments PARTITION OF ledger DEFAULT;
		CREATE INDEX ON ledger (account, invoice);
		SELECT forgeyard.fence_table('payments', '` + orders + `')`
)

// Holders replace each other, and each reads and pays until it is refused. LONG=1 plays 1,000 handovers.
func TestHandovers_PayNothingTwiceAndKeepTheOrderOfCommits(t *testing.T) {
	t.Parallel()
	length := int64(shortRun)
	if os.Getenv("LONG") != "" {
		length = longRun
	}
	for name, isPooled := range map[string]bool{"direct": false, "PgBouncer": true} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			h := newHandovers(t, postgres.Script(), isPooled)
			h.isOver = func() bool { return t.Failed() || h.admittedHolders.Load() > length }
			h.play()

			t.Logf("%d holders, %d commits, %d refusals, %d retries", h.admittedHolders.Load(), h.commits.Load(), h.refusals.Load(), h.retries.Load())
			require.Zero(t, h.countDoublePayments(), "invoices that were paid twice")
			require.Zero(t, h.countLateWrites(), "commits after one of a newer holder")
			require.Positive(t, h.refusals.Load())
			require.Positive(t, h.retries.Load())
		})
	}
}

func TestHandovers_GoWrongWithoutEachCheck(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		check, replacement string
		countFaults        func(*handovers) int
	}{
		"the wait":                  {"pg_advisory_xact_lock(forgeyard.token_key", "(forgeyard.token_key", (*handovers).countLateWrites},
		"the probe":                 {"fence_writer VALUES (OLD.scope,", "fence_writer VALUES ('',", (*handovers).countDoublePayments},
		"the check of a statement":  {"PERFORM forgeyard.check_snapshot(", "PERFORM (", (*handovers).countDoublePayments},
		"the update of each writer": {"(w.transaction, w.began) <>", "(w.transaction, w.began) =", (*handovers).countDoublePayments},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			require.Contains(t, postgres.Script(), c.check)
			h := newHandovers(t, strings.ReplaceAll(postgres.Script(), c.check, c.replacement), false)
			h.reportError = t.Logf // a broken guard can also fail a healthy transaction
			h.isOver = func() bool { return h.lastToken.Load() > longRun || c.countFaults(h) > 0 }
			h.play()

			require.Positive(t, c.countFaults(h))
		})
	}
}

type handovers struct {
	t  *testing.T
	db *sql.DB
	// isOver is asked before each new token.
	isOver func() bool
	// reportError takes each error that the guard must not cause.
	reportError func(format string, args ...any)
	// turn is held by the newest holder, until it is to be replaced.
	turn sync.Mutex

	lastToken, admittedHolders, commits, refusals, retries atomic.Int64
}

func newHandovers(t *testing.T, script string, isPooled bool) *handovers {
	server := startServer(t, map[string]string{"track_commit_timestamp": "on"})
	port := server.Port
	if isPooled {
		port = pgtest.Bouncer(t, uint16(port))
	}
	db := open(t, fmt.Sprintf("postgres://postgres@127.0.0.1:%d/postgres?sslmode=disable&default_query_exec_mode=simple_protocol", port))
	db.SetMaxIdleConns(holders * connectionsPerHolder)
	require.NoError(t, run(t, db, script, accountsSchema))
	return &handovers{t: t, db: db, reportError: t.Errorf}
}

func (h *handovers) play() {
	ctx, stop := context.WithCancel(h.t.Context())
	defer stop()
	var wg sync.WaitGroup
	for range holders {
		wg.Go(func() {
			for ctx.Err() == nil {
				h.turn.Lock()
				token := h.lastToken.Add(1)
				if h.isOver() {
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
	endTurn := sync.OnceFunc(h.turn.Unlock)
	defer endTurn()
	if token%3 == 0 {
		endTurn() // two newer holders race
	}
	var commits atomic.Int64
	var wg sync.WaitGroup
	for connection := range connectionsPerHolder {
		random := rand.New(rand.NewPCG(uint64(token), uint64(connection)))
		wg.Go(func() {
			for ctx.Err() == nil && h.write(token, connection, random, &commits) {
				if commits.Load() > token%16 {
					endTurn()
				}
			}
		})
	}
	wg.Wait()
}

// write runs one transaction, and reports whether the holder may go on.
func (h *handovers) write(token int64, account int, random *rand.Rand, commits *atomic.Int64) bool {
	level := isolationLevels[random.IntN(len(isolationLevels))]
	statements, mayNeedRetry := drawStatements(token, account, level, random)
	err := run(h.t, h.db, append([]string{isolate(level)}, statements...)...)
	switch {
	case err == nil:
		h.commits.Add(1)
		if commits.Add(1) == 1 {
			h.admittedHolders.Add(1)
		}
	case errors.Is(err, guard.ErrStale):
		h.refusals.Add(1)
		return false
	case mayNeedRetry && sqlState(err) == serializationFailure:
		h.retries.Add(1)
	default: // such as a deadlock
		h.reportError("token %d under %s: %v in %q", token, level, err, statements)
		return false
	}
	return true
}

// drawStatements returns a transaction that pays the next invoice of an account, or only reads it.
func drawStatements(token int64, account int, level string, random *rand.Rand) (statements []string, mayNeedRetry bool) {
	call := fmt.Sprintf(`SELECT forgeyard.fence('%s', %d, 'L%[2]d')`, orders, token)
	callForTwoSlots := fmt.Sprintf(`SELECT forgeyard.fence('%s', %d, 'L%[2]d', '{1,0}')`, orders, token)
	setting := fmt.Sprintf(`SET LOCAL forgeyard.fence = '%s,%d,L%[2]d'`, orders, token)
	table := []string{"payments", "ledger"}[random.IntN(2)]
	next := fmt.Sprintf(`(SELECT coalesce(max(invoice), 0) + 1 FROM payments WHERE account = %d)`, account)
	read := fmt.Sprintf(`SELECT set_config('test.invoice', %s::text, true)`, next)
	pay := fmt.Sprintf(`INSERT INTO %s VALUES (%d, current_setting('test.invoice')::int, %d)`, table, account, token)
	readAndPay := fmt.Sprintf(`INSERT INTO %s VALUES (%d, %s, %d)`, table, account, next, token)
	work := fmt.Sprintf(`SELECT pg_sleep(%f)`, random.Float64()*0.01)

	byCall := [][]string{
		{call, read, pay, work},
		{call, read, work},
		{callForTwoSlots, read, work, pay},
		{work, call, readAndPay},
		{"SAVEPOINT a", call, readAndPay, "ROLLBACK TO a", work, call, read, pay},
		{"SAVEPOINT a", call, "RELEASE a", read, work, pay},
		{call, read, "SAVEPOINT a", pay, "ROLLBACK TO a", pay, work},
	}
	byTable := [][]string{
		{setting, readAndPay},
		{setting, readAndPay, work, read, pay},
		{setting, "SAVEPOINT a", readAndPay, "ROLLBACK TO a", work, readAndPay},
		{setting, "SAVEPOINT a", readAndPay, "RELEASE a", work},
	}
	// Under READ COMMITTED, nothing can guard a read before the first fenced statement.
	readFirst := [][]string{
		{read, work, call, pay},
		{setting, read, work, pay},
	}
	if level != readCommitted {
		shapes := slices.Concat(byCall, byTable, readFirst)
		return shapes[random.IntN(len(shapes))], true
	}
	if random.IntN(2) == 0 {
		return byTable[random.IntN(len(byTable))], true
	}
	return byCall[random.IntN(len(byCall))], false
}

func (h *handovers) countDoublePayments() int {
	return h.count(`SELECT count(*) - count(DISTINCT (account, invoice)) FROM payments`)
}

// countLateWrites counts the rows that were committed after a row with a higher token.
func (h *handovers) countLateWrites() int {
	return h.count(`SELECT count(*) FROM (
		SELECT token, max(token) OVER (ORDER BY pg_xact_commit_timestamp(xmin), token) AS highest FROM payments
	) AS ordered WHERE token < highest`)
}

func (h *handovers) count(query string) (n int) {
	if err := h.db.QueryRow(query).Scan(&n); err != nil {
		h.t.Error(err)
	}
	return n
}

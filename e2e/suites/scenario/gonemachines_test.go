package scenario_test

import (
	"crypto/x509"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	presentMachines = 100
	goneMachines    = 50_000
	killedEvery     = 20 // one of so many has left its session open
)

// Two authorities have 100 machines each. One of them has also seen 50,000 that are gone.
func TestNodes_GoneMachinesDoNotSlowTheLists(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			young, old := startMachinePool(t, store, 0), startMachinePool(t, store, goneMachines)
			began := time.Now()
			hasForgotten := poll.Until(15*time.Minute, 2*time.Second, func() bool { return old.countNodes() == presentMachines })
			require.True(t, hasForgotten, old.Authority.Tail())
			t.Logf("forgotten after %s", time.Since(began).Round(time.Second))
			require.Equal(t, presentMachines, young.countNodes())
			requireAtMostTwice(t, "forgeyard nodes", young.listNodes, old.listNodes)
			requireAtMostTwice(t, "first page", young.loadFirstPage, old.loadFirstPage)
		})
	}
}

// requireAtMostTwice runs both in turns, and compares the medians.
func requireAtMostTwice(t *testing.T, what string, young, old func()) {
	const rounds = 21
	var youngTimes, oldTimes []time.Duration
	for range rounds {
		youngTimes = append(youngTimes, measureOnce(young))
		oldTimes = append(oldTimes, measureOnce(old))
	}
	slices.Sort(youngTimes)
	slices.Sort(oldTimes)
	base, got := youngTimes[rounds/2], oldTimes[rounds/2]
	t.Logf("%s: %s with %d machines, %s after %d more have gone", what, base, presentMachines, got, goneMachines)
	require.LessOrEqual(t, got, 2*base, what)
}

func measureOnce(f func()) time.Duration {
	began := time.Now()
	f()
	return time.Since(began).Round(10 * time.Microsecond)
}

// machinePool is an authority whose machines are copies of the rows of one real node.
type machinePool struct {
	*bench
	db         *sql.DB
	isPostgres bool
	browser    *web.Client
}

func startMachinePool(t *testing.T, store string, gone int) *machinePool {
	p := &machinePool{isPostgres: store == "postgres"}
	driver, source := "pgx", ""
	if p.isPostgres {
		source = pgtest.Database(t)
	}
	// A busy machine then begins no expiry pause, during which nothing is deleted.
	timing := map[string]any{"interval": "10m"}
	p.bench = startBenchWith(t, cluster.Serving{Policy: noInspectionPolicy(), PostgresURL: source, Timing: timing})
	if !p.isPostgres {
		driver, source = "sqlite", filepath.Join(p.Authority.StoreDir(), "authority.db")+"?_pragma=busy_timeout(30000)"
	}
	model := p.StartSidecar(cluster.SidecarConfig{Node: "model", Session: longSession()})
	code, out := p.runForgeyard(model, "run", "--scope", "acme/custom:model", "--wait", "1m", "--", "true")
	require.Zero(t, code, out)
	require.NoError(t, model.Stop())
	require.NoError(t, p.Authority.Stop())

	var err error
	p.db, err = sql.Open(driver, source)
	require.NoError(t, err)
	t.Cleanup(func() { p.db.Close() })
	p.db.SetMaxOpenConns(1) // temporary tables belong to a connection
	p.copyModel("node", presentMachines-1, "name = 'present-' || i")
	if gone > 0 {
		p.addGoneMachines(gone)
	}
	require.NoError(t, p.Authority.Resurrect(t.Context()))
	p.signIn()
	return p
}

func (p *machinePool) addGoneMachines(n int) {
	p.copyModel("node", n, fmt.Sprintf("name = 'gone-' || i, issued_at = %[1]s, seen_at = %[1]s, expires_at = %[2]s", p.daysAgo(90), p.daysAgo(60)))
	never := "0"
	if p.isPostgres {
		never = "NULL"
	}
	p.copyModel("session", n/killedEvery, fmt.Sprintf("id = 'gone-' || i, node = 'gone-' || (i * %d), ended = '', ended_at = %s, expires_at = %s", killedEvery, never, p.daysAgo(89)))
}

// daysAgo is a time in the SQL of the store.
func (p *machinePool) daysAgo(days int) string {
	at := time.Now().AddDate(0, 0, -days)
	if p.isPostgres {
		return "'" + at.Format(time.RFC3339) + "'"
	}
	return fmt.Sprint(at.UnixMicro())
}

// copyModel adds n copies of the model's row to a table. changes can use i, the number of the copy.
func (p *machinePool) copyModel(table string, n int, changes string) {
	key := map[string]string{"node": "name", "session": "node"}[table]
	for _, statement := range []string{
		fmt.Sprintf(`CREATE TEMP TABLE copies AS WITH RECURSIVE numbers(i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM numbers WHERE i < %d)
			SELECT t.*, i FROM %s t, numbers WHERE t.%s = 'model'`, n, table, key),
		"UPDATE copies SET " + changes,
		"ALTER TABLE copies DROP COLUMN i",
		"INSERT INTO " + table + " SELECT * FROM copies",
		"DROP TABLE copies",
	} {
		_, err := p.db.ExecContext(p.t.Context(), statement)
		require.NoError(p.t, err, statement)
	}
}

func (p *machinePool) signIn() {
	ca, err := os.ReadFile(p.Authority.CA)
	require.NoError(p.t, err)
	token, err := os.ReadFile(p.Authority.AdminTokenFile)
	require.NoError(p.t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	p.browser = web.New(p.Authority.OperatorAPI, roots)
	require.NoError(p.t, p.browser.SignIn(p.t.Context(), strings.TrimSpace(string(token))))
}

func (p *machinePool) countNodes() (n int) {
	require.NoError(p.t, p.db.QueryRowContext(p.t.Context(), "SELECT count(*) FROM node").Scan(&n))
	return n
}

func (p *machinePool) listNodes() { require.Contains(p.t, p.MustRun("nodes"), "present-99") }

func (p *machinePool) loadFirstPage() {
	page, err := p.browser.Get(p.t.Context(), "/")
	require.NoError(p.t, err)
	require.Equal(p.t, http.StatusOK, page.Status)
}

func TestNodes_CommandsTakePatterns(t *testing.T) {
	t.Parallel()
	b := startWith(t, "sqlite", map[string]any{"version": 1})
	nodes := map[string]*cluster.Sidecar{}
	for _, name := range []string{"pool-1", "pool-2", "pool-3", "pool-4", "lab-1"} {
		nodes[name] = b.StartSidecar(cluster.SidecarConfig{Node: name, Session: longSession()})
		code, out := b.runForgeyard(nodes[name], "run", "--scope", "acme/environment:prod", "--wait", "1m", "--", "true")
		require.Zero(t, code, out)
	}
	run := func(wantCode int, want string, args ...string) {
		t.Helper()
		code, out := b.runForgeyard(nodes["lab-1"], args...)
		require.Equal(t, wantCode, code, out)
		require.Regexp(t, want, out)
	}
	run(1, `"poll-\*" matches no node`, "nodes", "revoke", "poll-*", "--reason", "a typing error")
	run(1, "matches no node", "nodes", "revoke", "pool-*", "--tenant", "globex", "--reason", "another tenant")
	run(2, "--in-advance needs the name", "nodes", "revoke", "pool-*", "--in-advance", "--reason", "too early")
	run(1, "every node that it matches is left out", "nodes", "remove", "pool-*", "--reason", "they are alive")
	run(0, "^pool-3 is revoked; it has no lease left to end\n$", "nodes", "revoke", "p*3", "--reason", "stolen")

	require.NoError(t, nodes["pool-1"].Stop())
	require.NoError(t, nodes["pool-2"].Stop())
	run(0, "(?s)because alive: pool-4.*because revoked: pool-3.*pool-1 is removed.*pool-2 is removed", "nodes", "remove", "pool-*", "--reason", "scaled down")
	run(0, "(?s)because not revoked: pool-1, pool-2, pool-4.*pool-3 may reconnect", "nodes", "restore", "pool-*", "--reason", "found again")
	run(0, "(?s)lab-1 +admitted.*pool-1 +removed.*pool-2 +removed.*pool-3 +admitted.*pool-4 +admitted", "nodes")

	require.NoError(t, nodes["pool-4"].Kill())
	require.NoError(t, b.Authority.Stop())
	require.NoError(t, b.Authority.Recover("a restore"))
	require.NoError(t, b.Authority.Resurrect(t.Context()))
	run(1, `"poll-\*" matches no node whose report is missing`, "reopen", "acme/*", "--without", "poll-*", "--seen", "nothing ran")
	reopens := func() bool {
		code, _ := b.runForgeyard(nodes["lab-1"], "reopen", "acme/*", "--without", "pool-*", "--seen", "nothing ran")
		return code == 0
	}
	require.True(t, poll.Until(3*time.Minute, time.Second, reopens))
	run(0, "without the reports of .*pool-4", "audit", "acme/environment:prod")
}

package dashboard_test

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

// madeUpMonth is a history of 28 days whose sums are known. Each lease is held for its holdSeconds. Every
// fourth has waited for 90 s. Each of the first three devices has a failed reset, which blocks it for an hour.
type madeUpMonth struct {
	scopes, leasesOfScope, holdSeconds int
}

func (madeUpMonth) scopeName(i int) string {
	if i < 3 {
		return fmt.Sprintf("acme/device:rack-%d", i+1)
	}
	return fmt.Sprintf("acme/environment:service-%04d", i)
}

// startWithHistory writes the history while the authority is down, as if an earlier release had left it.
func startWithHistory(t testing.TB, postgresURL string, m madeUpMonth) *stack {
	timing := map[string]any{"sweep": "200ms", "max_ttl": "10s"} // nothing is summed during the expiry pause after a start
	s := startStack(t, cluster.Serving{PostgresURL: postgresURL, Timing: timing, More: deviceInventory()})
	s.signInAs("oncall-1")
	require.NoError(t, s.Authority.Kill())
	w := historyWriter{t: t, isPostgres: postgresURL != ""}
	driver, source := "pgx", postgresURL
	if !w.isPostgres {
		driver, source = "sqlite", "file:"+filepath.Join(s.Authority.StoreDir(), "authority.db")+"?_pragma=busy_timeout(60000)&_pragma=cache_size(-500000)"
	}
	db, err := sql.Open(driver, source)
	require.NoError(t, err)
	w.tx, err = db.BeginTx(t.Context(), nil)
	require.NoError(t, err)
	w.writeMonth(m)
	w.exec(`ANALYZE lease`)
	require.NoError(t, w.tx.Commit())
	require.NoError(t, db.Close())
	require.NoError(t, s.Authority.Resurrect(t.Context()))
	return s
}

type historyWriter struct {
	t          testing.TB
	tx         *sql.Tx
	isPostgres bool
}

func (w historyWriter) exec(statement string, args ...any) {
	_, err := w.tx.ExecContext(w.t.Context(), statement, args...)
	require.NoError(w.t, err)
}

// toTime converts an expression in seconds since 1970.
func (w historyWriter) toTime(seconds string) string {
	if w.isPostgres {
		return "to_timestamp(" + seconds + ")"
	}
	return "(" + seconds + ") * 1000000"
}

func (w historyWriter) writeMonth(m madeUpMonth) {
	const daySeconds = 86400
	now := time.Now().Unix()
	slots, noTime := `'[0]'`, `0`
	if w.isPostgres {
		slots, noTime = `'{0}'`, `NULL`
		w.exec(`SET LOCAL forgeyard.revised = 'on'`) // as the authority does, or a trigger updates the scope for each lease
	}
	for i := range m.scopes {
		sc, err := scope.Parse(m.scopeName(i))
		require.NoError(w.t, err)
		id := sc.ID()
		w.exec(`INSERT INTO scope (id, name, epoch, state, reason) VALUES ($1, $2, $3, 'open', '')`, id[:], sc.String(), m.leasesOfScope)
		// The square makes the scope busier towards the present.
		start := fmt.Sprintf("%d - (%[2]d - n) * (%[2]d - n) * %d / %d", now-int64(m.holdSeconds+600+i), m.leasesOfScope, 28*daySeconds, m.leasesOfScope*m.leasesOfScope)
		w.exec(fmt.Sprintf(`WITH RECURSIVE numbers (n) AS (SELECT CAST(1 AS bigint) UNION ALL SELECT n + 1 FROM numbers WHERE n < %d)
			INSERT INTO lease (id, scope_id, scope, slots, exclusive, holder_kind, holder_id, session, node, epoch, purpose, state, acquired_at, claim_by,
				max_until, drain_until, drain_generation, drain_version, ended_at, end_reason, ended_by, end_detail, unknown_effects, marks)
			SELECT 'L%05d-' || n, $1, $2, %s, true, 'run', 'job-' || n, 'S', 'node-a', n, 'work', 'ended', %[4]s, %[4]s,
				%[5]s, %[5]s, 0, 0, %s, 'released', '', '', 0, CASE WHEN n %% 4 = 0 THEN '{"waited":"1m30s"}' ELSE '' END FROM numbers`,
			m.leasesOfScope, i, slots, w.toTime(start), noTime, w.toTime(fmt.Sprint(start, " + ", m.holdSeconds))), id[:], sc.String())
	}
	for i := range 3 {
		failedAt := now - int64(20-9*i)*daySeconds
		for at, action := range map[int64]string{failedAt: "reset-failed", failedAt + 3600: "scope-cleaned"} {
			w.exec(`INSERT INTO audit (at, actor, action, scope, lease, node, epoch, reason)
				VALUES (`+w.toTime(fmt.Sprint(at))+`, 'node node-a', $1, $2, '', '', 1, '')`, action, m.scopeName(i))
		}
	}
}

// waitForSums returns when the authority has added up its history.
func (v visitor) waitForSums(timeout time.Duration) {
	require.Eventually(v.t, func() bool {
		page, err := v.Get(v.t.Context(), "/trends?period=day")
		return err == nil && page.Status == http.StatusOK && !strings.Contains(page.HTML, "may be too low")
	}, timeout, time.Second)
}

// sumColumns adds up the numbers in the rows of an export.
func (v visitor) sumColumns(path, rows string) map[string]float64 {
	var document map[string]json.RawMessage
	require.NoError(v.t, json.Unmarshal([]byte(v.open(path+"&as=json").HTML), &document))
	var objects []map[string]any
	require.NoError(v.t, json.Unmarshal(document[rows], &objects))
	sums := map[string]float64{}
	for _, object := range objects {
		for column, value := range object {
			if number, isNumber := value.(float64); isNumber {
				sums[column] += number
			}
		}
	}
	return sums
}

func TestTrends_MatchKnownHistory(t *testing.T) {
	t.Parallel()
	for _, store := range []string{"sqlite", "postgres"} {
		t.Run(store, func(t *testing.T) {
			t.Parallel()
			url := ""
			if store == "postgres" {
				url = pgtest.Database(t)
			}
			s := startWithHistory(t, url, madeUpMonth{scopes: 45, leasesOfScope: 100, holdSeconds: 600})
			v := s.signInAs("developer")
			v.waitForSums(waitTimeout)
			checkKnownTrends(t, v)
			checkListOfScopes(t, s, v)

			stranger := s.signInAs("stranger")
			assert.Zero(t, stranger.sumColumns("/trends?period=month", "trends")["grants"])
			assert.Zero(t, stranger.sumColumns("/trends?period=month&q=acme/*", "trends")["grants"])
			assert.Empty(t, stranger.sumColumns("/device-trends?period=month", "labels"))
			assert.NotContains(t, stranger.open("/scopes?as=csv&q=*").HTML, "acme")
		})
	}
}

func checkKnownTrends(t *testing.T, v visitor) {
	all := map[string]float64{"grants": 4500, "waits": 1125, "waiting_seconds": 1125 * 90, "holding_seconds": 4500 * 600, "blocked_seconds": 3 * 3600}
	assert.Equal(t, all, v.sumColumns("/trends?period=month", "trends"))
	one := map[string]float64{"grants": 100, "waits": 25, "waiting_seconds": 25 * 90, "holding_seconds": 100 * 600, "blocked_seconds": 0}
	assert.Equal(t, one, v.sumColumns("/trends?period=month&q=acme/environment:service-0007", "trends"))
	assert.Contains(t, v.open("/trends?period=month&q=rack").Text(), "had 300 grants. 75 followed a wait, of 1 min on average.")
	assert.Equal(t, http.StatusBadRequest, v.open("/trends?period=year").Status)
	checkChartsOfOneScope(t, v)

	pixel8 := v.sumColumns("/device-trends?period=month&q=model=pixel8", "labels")
	assert.InDelta(t, 100*600/(29.5*86400), pixel8["utilisation"], 0.001)
	delete(pixel8, "utilisation")
	assert.Equal(t, map[string]float64{
		"devices": 2, "grants": 200, "waits": 50, "waiting_seconds": 50 * 90, "holding_seconds": 200 * 600, "blocked_seconds": 2 * 3600, "failed_resets": 2,
		"failed_jobs": 0,
	}, pixel8)
	assert.Contains(t, v.open("/device-trends?period=month&as=csv").HTML, "model=pixel7,1,0.02")
	assert.NotContains(t, v.open("/device-trends").HTML, "<b>cracked")
}

func checkChartsOfOneScope(t *testing.T, v visitor) {
	p := v.open("/trends?period=month&q=acme/environment:service-0007")
	assert.Regexp(t, `Holding time .*? \d+ (h|min) \d+ (h|min) 0 .*? (\d+ [A-Z][a-z]{2}){5} Blocked time none By day`, p.Text())
	assert.NotContains(t, p.HTML, `data-l="Grants" class="n">0</td><td data-l="After a wait" class="n"></td><td data-l="Waiting" class="n"></td><td data-l="Holding" class="n"></td>`)
	assert.NotContains(t, v.open("/trends?period=month&q=acme/environment:unused").HTML, "<tr>")
}

func checkListOfScopes(t *testing.T, s *stack, v visitor) {
	s.mustRun("drain", "acme/device:rack-2", "--cause", "maintenance", "--note", "new cable")
	first := v.click(v.open("/"), "Scopes")
	assert.Contains(t, first.Text(), "45 scopes have been used.")
	assert.NotContains(t, first.Text(), "service-0040")
	assert.Contains(t, v.click(first, "Next").Text(), "service-0040")
	assert.Equal(t, 46, strings.Count(v.open("/scopes?as=csv").HTML, "\n"))

	out, err := s.OperatorCommand("scopes", "--scope", "acme/device:*", "--limit", "2").CombinedOutput()
	require.NoError(t, err, "%s", out)
	assert.Regexp(t, `rack-1 +unreachable .*\n.*rack-2 +drained `, string(out))
	assert.Contains(t, string(out), "2 of 3")

	byArgument, err := s.OperatorCommand("scopes", "acme/device:*", "--limit", "2").CombinedOutput()
	require.NoError(t, err, "%s", byArgument)
	assert.Contains(t, string(byArgument), "2 of 3")
	assert.Error(t, s.OperatorCommand("scopes", "acme/device:*", "--scope", prod).Run())
}

func TestTrends_PassChecksInChromium(t *testing.T) {
	t.Parallel()
	program := findChromium(t)
	s := startWithHistory(t, "", madeUpMonth{scopes: 8, leasesOfScope: 400, holdSeconds: 2400})
	s.signInAs("oncall-1").waitForSums(waitTimeout)
	b := newBrowser(t, program, s)
	b.runStep("begin", true)
	b.runStep("open", "/")
	b.signIn(tokenOf("oncall-1"))
	b.visitPage("/trends?period=month", "trends", "Holding time")
	b.visitPage("/device-trends?period=month", "device-trends", "3 resets failed")
	b.visitPage("/scopes", "scopes", "8 scopes have been used")
}

// BenchmarkTrends reports the slowest load of the pages beside a million ended leases of 1,000 scopes.
// TREND_SCOPES changes the number of scopes, and TREND_LEASES the number of leases of each.
func BenchmarkTrends(b *testing.B) {
	m := madeUpMonth{scopes: 1000, leasesOfScope: 1000, holdSeconds: 60}
	if n, err := strconv.Atoi(os.Getenv("TREND_SCOPES")); err == nil {
		m.scopes = n
	}
	if n, err := strconv.Atoi(os.Getenv("TREND_LEASES")); err == nil {
		m.leasesOfScope = n
	}
	for _, store := range []string{"sqlite", "postgres"} {
		b.Run(store, func(b *testing.B) {
			url := ""
			if store == "postgres" {
				url = pgtest.Database(b)
			}
			v := startWithHistory(b, url, m).signInAs("oncall-1")
			began := time.Now()
			v.waitForSums(time.Hour)
			b.ReportMetric(time.Since(began).Seconds(), "first-sums-s")
			require.InDelta(b, m.scopes*m.leasesOfScope, v.sumColumns("/trends?period=month", "trends")["grants"], 0)
			slowest := v.measureSlowestLoad("/scopes", "/scopes?as=csv", "/trends?period=day", "/trends?period=week", "/trends?period=month",
				"/trends?period=month&q=acme/environment:*", "/trends?period=month&q="+m.scopeName(3), "/device-trends?period=month")
			b.ReportMetric(float64(slowest.Milliseconds()), "slowest-ms")
			require.Less(b, slowest, time.Second)
		})
	}
}

func (v visitor) measureSlowestLoad(pages ...string) (slowest time.Duration) {
	for _, path := range pages {
		var took []time.Duration
		for range 5 {
			began := time.Now()
			require.Equal(v.t, http.StatusOK, v.open(path).Status, path)
			took = append(took, time.Since(began))
		}
		fmt.Printf("  slowest of 5: %4d ms  %s\n", slices.Max(took).Milliseconds(), path)
		slowest = max(slowest, slices.Max(took))
	}
	return slowest
}

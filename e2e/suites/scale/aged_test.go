package scale_test

import (
	"bufio"
	"database/sql"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/e2e/web"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

const (
	usualScopes = 20_000
	largeScopes = 10 * usualScopes
	scopesAsCSV = "/scopes?as=csv"
	unknownText = "no-such-text"
)

// agedList is a page of the dashboard, or else the arguments of a command.
type agedList struct {
	request  string
	lines    int  // of the whole output; 0: any number
	isSearch bool // it may be refused, with advice
	target   measure.Target
}

func listAgedLists(scopes int) []agedList {
	const year = "&by=everybody&since=400+days+ago"
	busyLeases := scopes * leasesPerScope / busyShare
	return []agedList{
		{request: "/leases?state=ended&node=" + busyNode, target: measure.AtMost(1)},
		{request: "/leases?state=ended&q=" + busyScope(), target: measure.AtMost(1)},
		{request: "/leases?state=ended"},
		{request: "/leases?state=ended&node=" + oneJobNode, isSearch: true},
		{request: "/leases?state=ended&q=" + unknownText, isSearch: true, target: measure.AtMost(10)},
		{request: "/leases?state=ended&as=csv&node=" + busyNode, lines: busyLeases + 1},
		{request: "/scopes"},
		{request: scopesAsCSV, lines: scopes + 1},
		{request: "/find?q=known"},
		{request: "/find?q=" + unknownText},
		{request: "/audit?q=" + busyNode + year},
		{request: "/audit?q=" + unknownText + year, isSearch: true, target: measure.AtMost(10)},
		{request: "/calls"},
		{request: "/scope?s=" + busyScope()},
		{request: fmt.Sprintf("/job?id=01H1%022d", 1)},
		{request: "leases --ended --limit 100 --node " + busyNode, lines: 101},
		{request: "leases --ended --node " + busyNode, lines: busyLeases + 1},
		{request: "leases --ended --holder run:job-7", lines: 2},
		{request: "leases --ended --search " + unknownText, isSearch: true, target: measure.AtMost(10)},
		{request: "waiters --ended --limit 100", lines: 101},
		{request: "scopes --limit 0", lines: scopes + 1},
		{request: "audit --node " + oneJobNode, isSearch: true},
	}
}

// BenchmarkAged reads each list of history from a store that is a year old.
func BenchmarkAged(b *testing.B) {
	for _, kind := range []string{"SQLite", "Postgres"} {
		b.Run(kind, func(b *testing.B) {
			usual := startAgedSite(b, kind, usualScopes)
			usual.reportLists(b, kind, usualScopes)
			if os.Getenv("LONG") == "" {
				return
			}
			large := startAgedSite(b, kind, largeScopes)
			large.reportLists(b, kind, largeScopes)
			reportFigure(b, kind+": time for the CSV of 200,000 scopes, 20,000 = 1", measureExportGrowth(usual, large), measure.AtMost(15))
		})
	}
}

// measureExportGrowth lets two sites take turns, so that other work on the machine slows both. It returns
// the median of the large one's time divided by the small one's.
func measureExportGrowth(small, large agedSite) float64 {
	bin := fixture.Programs(small.b)
	ofSmall := small.startAndSignIn(bin)
	ofLarge := large.startAndSignIn(bin)
	var ratios []float64
	for range rounds {
		before := small.read(ofSmall, scopesAsCSV)
		after := large.read(ofLarge, scopesAsCSV)
		require.Empty(small.b, before.failure+after.failure)
		ratios = append(ratios, after.took.Seconds()/before.took.Seconds())
	}
	return measure.Median(ratios)
}

// reportLists reports the time of each list.
func (s agedSite) reportLists(b *testing.B, kind string, scopes int) {
	lists := listAgedLists(scopes)
	own := s.readLists(fixture.Programs(b), lists)
	var other map[string]listResult
	if bin := os.Getenv("OTHER"); bin != "" {
		other = s.readLists(bin, lists)
	}
	for _, l := range lists {
		name := fmt.Sprintf("%s, %d leases: seconds for `%s`", kind, scopes*leasesPerScope, l.request)
		if other != nil {
			name += fmt.Sprintf(" (other: %s)", other[l.request])
		}
		result := own[l.request]
		if result.failure != "" {
			require.True(b, l.isSearch, "%s: %s", l.request, result.failure)
			require.Contains(b, result.failure, "one scope", "%s says how to narrow the search", l.request)
			name += ", until it is refused"
		} else if l.lines > 0 {
			require.Equal(b, l.lines, result.lines, l.request)
		}
		reportFigure(b, name, result.took.Seconds(), l.target)
	}
}

// agedSite is an aged store with an authority that does not run. Its programs are behind a link.
type agedSite struct {
	*fixture.Stack
	b       testing.TB
	cancels *pgtest.CancelCounter // only behind PgBouncer
}

func startAgedSite(b testing.TB, kind string, scopes int) agedSite {
	s := agedSite{Stack: fixture.NewIn(b, b.TempDir()), b: b}
	s.Bin = filepath.Join(b.TempDir(), "bin")
	require.NoError(b, os.Symlink(fixture.Programs(b), s.Bin))
	keep := (2 * agedPeriod).String()
	serving := cluster.Serving{
		Policy: map[string]any{"version": 1},
		Timing: map[string]any{"max_ttl": "1h"}, // no trends are summed during the expiry pause after the start
		More:   map[string]any{"retention": map[string]any{"ended": keep, "audit": keep}},
	}
	directURL := ""
	if kind != "SQLite" {
		server, err := pgtest.New(b.Context(), pgtest.Options{Settings: map[string]string{"shared_buffers": "128MB"}})
		require.NoError(b, err)
		b.Cleanup(server.Stop)
		directURL = server.URL("postgres")
		serving.PostgresURL = directURL
		if kind == behindPgBouncer {
			s.cancels = pgtest.CountCancels(b, pgtest.Bouncer(b, uint16(server.Port)))
			serving.PostgresURL = strings.Replace(directURL, fmt.Sprint(":", server.Port), fmt.Sprint(":", s.cancels.Port), 1)
		}
	}
	require.NoError(b, s.StartAuthority(serving).Stop())
	s.fillStore(directURL, scopes)
	return s
}

// fillStore uses the embedded store if postgresURL is empty.
func (s agedSite) fillStore(postgresURL string, scopes int) {
	history := agedStore{b: s.b, isPostgres: postgresURL != "", scopes: scopes, start: time.Now().Add(-agedPeriod - time.Hour)}
	driver, source := "pgx", postgresURL
	if !history.isPostgres {
		driver, source = "sqlite", "file:"+filepath.Join(s.Authority.StoreDir(), "authority.db")+"?_pragma=cache_size(-1000000)"
	}
	db, err := sql.Open(driver, source)
	require.NoError(s.b, err)
	defer db.Close()
	history.tx, err = db.BeginTx(s.b.Context(), nil)
	require.NoError(s.b, err)
	history.fill()
	require.NoError(s.b, history.tx.Commit())
	if history.isPostgres {
		_, err = db.ExecContext(s.b.Context(), "VACUUM ANALYZE") // as autovacuum has done over the year
		require.NoError(s.b, err)
	}
}

// listResult is what one request has got.
type listResult struct {
	took    time.Duration
	lines   int
	failure string // the message; empty: it has succeeded
}

func (r listResult) String() string {
	if r.failure != "" {
		return "fails after " + measure.Number(r.took.Seconds())
	}
	return fmt.Sprintf("%s for %d lines", measure.Number(r.took.Seconds()), r.lines)
}

// readLists reads each list once, with the programs of a folder.
func (s agedSite) readLists(bin string, lists []agedList) map[string]listResult {
	browser := s.startAndSignIn(bin)
	s.read(browser, "/leases?state=ended&q="+unknownText) // reads all leases, so that both programs find warm caches
	results := map[string]listResult{}
	for _, l := range lists {
		results[l.request] = s.read(browser, l.request)
		fmt.Printf("  %s: %s\n", l.request, results[l.request])
	}
	browser.HTTP.CloseIdleConnections()
	require.NoError(s.b, s.Authority.Stop())
	return results
}

// startAndSignIn starts the authority of a folder of programs.
func (s agedSite) startAndSignIn(bin string) *web.Client {
	require.NoError(s.b, os.Remove(s.Bin))
	require.NoError(s.b, os.Symlink(bin, s.Bin))
	require.NoError(s.b, s.Authority.Resurrect(s.b.Context()))
	s.awaitIdleAuthority()
	return s.signIn()
}

func (s agedSite) read(browser *web.Client, request string) (result listResult) {
	began := time.Now()
	if strings.HasPrefix(request, "/") {
		result = s.loadPage(browser, request)
	} else {
		result = s.runCommand(strings.Fields(request))
	}
	result.took = time.Since(began)
	return result
}

// awaitIdleAuthority returns when the authority has chained the new lines of the audit log.
func (s agedSite) awaitIdleAuthority() {
	const period = 3 * time.Second
	var before time.Duration
	isIdle := poll.Until(waitTimeout, period, func() bool {
		used, err := measure.TreeTime(s.Authority.Process.PID())
		require.NoError(s.b, err)
		wasIdle := before > 0 && used-before < period/10
		before = used
		return wasIdle
	})
	require.True(s.b, isIdle, "the authority stays busy")
}

func (s agedSite) signIn() *web.Client {
	roots, err := identity.LoadPool(s.Authority.CA)
	require.NoError(s.b, err)
	token, err := os.ReadFile(s.Authority.AdminTokenFile)
	require.NoError(s.b, err)
	browser := web.New(s.Authority.OperatorAPI, roots)
	browser.HTTP.Timeout = waitTimeout
	require.NoError(s.b, browser.SignIn(s.b.Context(), string(token)))
	return browser
}

func (s agedSite) loadPage(browser *web.Client, path string) listResult {
	page, err := browser.Get(s.b.Context(), path)
	require.NoError(s.b, err, path)
	if page.Status != http.StatusOK {
		return listResult{failure: page.Text()}
	}
	return listResult{lines: strings.Count(page.HTML, "\n")}
}

func (s agedSite) runCommand(args []string) (result listResult) {
	var messages strings.Builder
	cmd := s.OperatorCommand(args...)
	cmd.Stderr = &messages
	out, err := cmd.StdoutPipe()
	require.NoError(s.b, err)
	require.NoError(s.b, cmd.Start())
	for lines := bufio.NewScanner(out); lines.Scan(); {
		result.lines++
	}
	if err := cmd.Wait(); err != nil {
		result.failure = fmt.Sprint(err, ": ", &messages)
	}
	return result
}

package scale_test

import (
	"cmp"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver named "pgx"
	"github.com/stretchr/testify/require"
	_ "modernc.org/sqlite" // the driver named "sqlite"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/crowd"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/e2e/mutants"
	"github.com/forgeyard/concurrency/shared/testkit/pgtest"
)

const (
	shortRetention = 10 * time.Second
	pruneEvery     = 10 * time.Second
	pruneCallers   = 128
	// maxKept is the age of the oldest row while pruning keeps up: the retention, the time to the next
	// round, and as much again for that round.
	maxKept = shortRetention + 2*pruneEvery
)

// BenchmarkPruning acquires and releases at the full rate, with a retention of 10 s. The number of rows must
// level off. It counts the rows beyond those of the last 30 s, so that a change of the rate does not matter.
func BenchmarkPruning(b *testing.B) {
	length := readPruningLength(b)
	bin := buildWithShortRetention(b)
	b.Run("Postgres", func(b *testing.B) {
		server, err := pgtest.New(b.Context(), pgtest.Options{Settings: map[string]string{"shared_buffers": "128MB"}})
		require.NoError(b, err)
		b.Cleanup(server.Stop)
		url := server.URL("postgres")
		startPruningLoad(b, bin, url).watchRows("Postgres", length)
	})
	b.Run("SQLite", func(b *testing.B) { startPruningLoad(b, bin, "").watchRows("SQLite", length) })
}

func readPruningLength(b *testing.B) time.Duration {
	usual := "1m"
	if os.Getenv("LONG") != "" {
		usual = "10m"
	}
	length, err := time.ParseDuration(cmp.Or(os.Getenv("PRUNE_FOR"), usual))
	require.NoError(b, err, "PRUNE_FOR")
	require.GreaterOrEqual(b, length, 2*maxKept, "PRUNE_FOR")
	return length
}

// buildWithShortRetention builds an authority that differs in one thing: it accepts a retention below an hour.
func buildWithShortRetention(b *testing.B) (bin string) {
	bin = b.TempDir()
	root, err := filepath.Abs("../../..")
	require.NoError(b, err)
	minimum := mutants.Guard{Name: "the least retention", File: "authority/validate.go", Old: "c.Retention.Commands, time.Hour)", New: "c.Retention.Commands, time.Second)"}
	overlay, err := minimum.Overlay(root, bin)
	require.NoError(b, err)
	build := exec.CommandContext(b.Context(), "go", "build", "-overlay", overlay, "-o", bin+"/", "./authority/cmd/forgeyard-authority")
	build.Dir = root
	out, err := build.CombinedOutput()
	require.NoError(b, err, "%s", out)
	return bin
}

// pruningLoad is an authority, its database, and the nodes that keep it busy.
type pruningLoad struct {
	b     *testing.B
	db    *sql.DB
	nodes *crowd.Crowd
	pairs atomic.Int64
}

// startPruningLoad uses the embedded store if postgresURL is empty.
func startPruningLoad(b *testing.B, bin, postgresURL string) *pruningLoad {
	keep := shortRetention.String()
	stack := fixture.NewIn(b, b.TempDir())
	stack.Bin = bin
	a := stack.StartAuthority(cluster.Serving{
		PostgresURL: postgresURL,
		Policy:      map[string]any{"version": 1},
		Timing:      map[string]any{"max_ttl": ttl.String()}, // nothing is deleted during the expiry pause after the start
		More:        map[string]any{"retention": map[string]any{"commands": keep, "ended": keep, "audit": keep}},
	})
	driver, source := "pgx", postgresURL
	if postgresURL == "" {
		driver, source = "sqlite", "file:"+filepath.Join(a.StoreDir(), "authority.db")+"?mode=ro&_pragma=busy_timeout(60000)"
	}
	l := &pruningLoad{b: b}
	var err error
	l.db, err = sql.Open(driver, source)
	require.NoError(b, err)
	b.Cleanup(func() { l.db.Close() })
	l.nodes, err = crowd.Gather(b.Context(), a, crowd.Config{Nodes: pruneCallers, TTL: ttl, Interval: interval})
	require.NoError(b, err)
	return l
}

func (l *pruningLoad) grantUntil(end time.Time) error {
	return l.nodes.Each(func(i int, n *crowd.Node) error {
		for time.Now().Before(end) {
			ref, err := n.Hold(knownScope(i), n.Name)
			if err != nil {
				return err
			}
			err = n.Release(ref)
			if err != nil {
				return err
			}
			l.pairs.Add(1)
		}
		return nil
	})
}

// countRows returns the rows of the tables that grow with each lease, and those of them that are overdue.
func (l *pruningLoad) countRows(store string) (all, overdue int) {
	var before any = time.Now().Add(-maxKept)
	if store == "SQLite" {
		before = time.Now().Add(-maxKept).UnixMicro()
	}
	const query = `SELECT count(*), count(*) FILTER (WHERE at < $1) FROM (SELECT at FROM command
		UNION ALL SELECT at FROM audit UNION ALL SELECT ended_at FROM lease WHERE state = 'ended') history`
	require.NoError(l.b, l.db.QueryRowContext(l.b.Context(), query, before).Scan(&all, &overdue))
	return all, overdue
}

// watchRows fails if each count of the last third finds overdue rows. A stall of the machine causes some.
func (l *pruningLoad) watchRows(store string, length time.Duration) {
	ended := make(chan error, 1)
	go func() { ended <- l.grantUntil(time.Now().Add(length)) }()
	ticker := time.NewTicker(3 * time.Second) // not in phase with the rounds
	defer ticker.Stop()
	var rows, overdue []int
	for len(ended) == 0 {
		all, late := l.countRows(store)
		rows, overdue = append(rows, all), append(overdue, late)
		<-ticker.C
	}
	require.NoError(l.b, <-ended)
	third := len(rows) / 3
	middlePeak, lastPeak := slices.Max(rows[third:2*third]), slices.Max(rows[2*third:])
	l.b.Logf("rows every 3 s: %v", rows)
	name := fmt.Sprintf("%s for %s with a retention of %s: ", store, length, shortRetention)
	reportFigure(l.b, name+"leases a second", float64(l.pairs.Load())/length.Seconds(), measure.AtLeast(200))
	reportFigure(l.b, name+"most rows in the last third, middle third = 1", float64(lastPeak)/float64(middlePeak), measure.AtMost(1.3))
	reportFigure(l.b, name+"most rows older than "+maxKept.String(), float64(slices.Max(overdue)), measure.AtMost(0))
	reportFigure(l.b, name+"slowest heartbeat in seconds", slices.Max(l.nodes.TakeDelays()).Seconds(), measure.AtMost(1))
	require.Zero(l.b, l.nodes.Failed.Load(), "heartbeats that have failed")
	require.Zero(l.b, slices.Min(overdue[2*third:]), "pruning stays behind")
}

package slowness_test

import (
	"cmp"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/ownnet"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
	"github.com/forgeyard/concurrency/e2e/internal/shortdir"
	"github.com/forgeyard/concurrency/shared/exectest"
	"github.com/forgeyard/concurrency/shared/nodehealth"
)

// row is one thing that a renewal touches.
type row struct {
	name       string
	onPostgres bool // otherwise the authority has the embedded store
	disk       disk // which one can be slow
	steps      []time.Duration
	injector   func(*team) injector
	// cause is the only one that `nodes --health` may name.
	cause nodehealth.Cause
	// stallStopsRenewals is true if no renewal can bypass the part. After a stall the cause must then be named.
	stallStopsRenewals bool
}

var (
	lookupSteps   = []time.Duration{time.Second, 3 * time.Second, 5 * time.Second}
	responseSteps = []time.Duration{time.Second, 2 * time.Second, 3 * time.Second}
)

var rows = []row{
	{
		name: "authority-name", steps: lookupSteps, cause: nodehealth.Unreachable,
		injector: func(m *team) injector { return slowName{server: m.names, name: authorityHost, link: m.nodeLink} },
	},
	{
		name: "database-name", onPostgres: true, steps: lookupSteps, cause: nodehealth.Unreachable,
		injector: func(m *team) injector { return slowName{server: m.names, name: databaseHost, link: m.databaseLink} },
	},
	{
		name: "node-disk", disk: nodeDisk, steps: responseSteps, cause: nodehealth.SlowDisk,
		injector: newSlowSyncs,
	},
	{
		name: "node-network", steps: responseSteps, cause: nodehealth.Unreachable, stallStopsRenewals: true,
		injector: func(m *team) injector { return slowLink{m.nodeLink} },
	},
	{
		name: "database-network", onPostgres: true, steps: responseSteps, cause: nodehealth.Unreachable, stallStopsRenewals: true,
		injector: func(m *team) injector { return slowLink{m.databaseLink} },
	},
	{
		name: "replica-disk", onPostgres: true, disk: replicaDisk, steps: responseSteps, cause: nodehealth.Unreachable,
		injector: newSlowSyncs,
	},
	{
		name: "postgres-commits", onPostgres: true, disk: postgresDisk, steps: responseSteps, cause: nodehealth.Unreachable, stallStopsRenewals: true,
		injector: newSlowSyncs,
	},
	{
		name: "sqlite-commits", disk: replicaDisk, steps: responseSteps, cause: nodehealth.Unreachable, stallStopsRenewals: true,
		injector: newSlowSyncs,
	},
	{
		name: "postgres-pool", onPostgres: true, steps: responseSteps, cause: nodehealth.Unreachable,
		injector: newBusyPool,
	},
}

func listCells(isLong bool) (cells []cell) {
	for _, r := range rows {
		if !isLong {
			cells = append(cells, cell{row: r, delay: r.steps[len(r.steps)-1]})
			continue
		}
		for _, step := range r.steps {
			cells = append(cells, cell{row: r, delay: step})
		}
		cells = append(cells, cell{row: r, delay: stall})
	}
	return cells
}

// envResults names the directory in which the process of each cell leaves its line of the table.
const envResults = "FORGEYARD_SLOWNESS_RESULTS"

// maxCellsAtOnce is five times the flag -parallel, because the cells mostly wait.
func maxCellsAtOnce() int {
	return 5 * flag.Lookup("test.parallel").Value.(flag.Getter).Get().(int)
}

func TestSlowness_LosesNoJob(t *testing.T) {
	exectest.NeedNamespaces(t)
	bin, err := cluster.Programs(shortdir.New(t))
	require.NoError(t, err)
	isOuterProcess := os.Getenv(envResults) == ""
	if isOuterProcess {
		t.Setenv(envResults, shortdir.New(t))
	}

	cells := listCells(os.Getenv("LONG") != "")
	verdicts := make([]string, len(cells)) // empty for a cell that -run leaves out
	slots := make(chan struct{}, maxCellsAtOnce())
	var running sync.WaitGroup
	for i, c := range cells {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			passed := t.Run(c.name(), func(t *testing.T) {
				verdicts[i] = verdictOK
				if ownnet.Enter(t, func() (string, error) { return bin, nil }) {
					result := c.run(t, bin)
					require.NoError(t, os.WriteFile(resultFile(c), []byte(result.String()), 0o600))
				}
			})
			if !passed {
				verdicts[i] = verdictFailed
			}
		})
	}
	running.Wait()
	if isOuterProcess {
		t.Log(formatTable(cells, verdicts))
	}
}

const (
	verdictOK     = "ok"
	verdictFailed = "FAILED"
)

func resultFile(c cell) string { return filepath.Join(os.Getenv(envResults), c.name()) }

func formatTable(cells []cell, verdicts []string) string {
	var text strings.Builder
	table := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	fmt.Fprintf(table, "\ncell\tverdict\t%s\n", resultHeader)
	counts := map[string]int{}
	for i, c := range cells {
		if verdicts[i] == "" {
			continue
		}
		counts[verdicts[i]]++
		line := cmp.Or(poll.ReadText(resultFile(c)), noResult)
		fmt.Fprintf(table, "%s\t%s\t%s\n", c.name(), verdicts[i], line)
	}
	table.Flush()
	fmt.Fprintf(&text, "The table has %d rows and %d cells. %d cells passed, and %d failed.",
		len(rows), len(listCells(true)), counts[verdictOK], counts[verdictFailed])
	return text.String()
}

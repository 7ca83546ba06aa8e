package slowness_test

import (
	"testing"
	"time"

	"github.com/forgeyard/concurrency/shared/rules/nodehealth"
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
		name: "database-name", onPostgres: true, steps: lookupSteps, cause: nodehealth.StoreFailure,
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
		name: "database-network", onPostgres: true, steps: responseSteps, cause: nodehealth.StoreFailure, stallStopsRenewals: true,
		injector: func(m *team) injector { return slowLink{m.databaseLink} },
	},
	{
		name: "replica-disk", onPostgres: true, disk: replicaDisk, steps: responseSteps, cause: nodehealth.Unreachable,
		injector: newSlowSyncs,
	},
	{
		name: "postgres-commits", onPostgres: true, disk: postgresDisk, steps: responseSteps, cause: nodehealth.StoreFailure, stallStopsRenewals: true,
		injector: newSlowSyncs,
	},
	{
		name: "sqlite-commits", disk: replicaDisk, steps: responseSteps, cause: nodehealth.StoreFailure, stallStopsRenewals: true,
		injector: newSlowSyncs,
	},
	{
		name: "postgres-pool", onPostgres: true, steps: responseSteps, cause: nodehealth.StoreFailure,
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

func TestSlowness_LosesNoJob(t *testing.T) {
	var cases []isolatedCase
	for _, c := range listCells(isLongForm()) {
		cases = append(cases, isolatedCase{
			name: c.name(),
			run:  func(t *testing.T, bin string) string { return c.run(t, bin).String() },
		})
	}
	runIsolated(t, resultHeader, cases)
}

package scale_test

import (
	"fmt"
	"os"
	"testing"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/measure"
)

// table has the figures of all benchmarks. They run one after the other.
var table [][]string

func TestMain(m *testing.M) {
	fixture.Main(m)
	if len(table) > 0 {
		fmt.Println()
		measure.Table(os.Stdout, []string{"figure", "measured", "target", "met"}, table)
	}
	if len(wayTable) > 0 {
		fmt.Println()
		measure.Table(os.Stdout, []string{"row", "n", "ms", "baseline", "its ms", "ratio", "target", "met"}, wayTable)
	}
}

// reportFigure adds a row to the table.
func reportFigure(b *testing.B, figure string, value float64, target measure.Target) {
	b.ReportMetric(0, "ns/op") // it says nothing here
	table = append(table, append([]string{figure}, target.Cells(value)...))
}

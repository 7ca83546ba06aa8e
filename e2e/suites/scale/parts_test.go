package scale_test

import (
	"os/exec"
	"regexp"
	"strconv"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/measure"
)

// BenchmarkGate reports the admission of one request.
func BenchmarkGate(b *testing.B) {
	out := benchmarkOf(b, "sidecar/gate", "Admit$")
	reportFigure(b, "gate: ns of an admission", medianFigure(b, out, "Admit", "ns/op"), measure.AtMost(400))
	reportFigure(b, "gate: allocations of an admission", medianFigure(b, out, "Admit", "allocs/op"), measure.AtMost(0))
}

// BenchmarkEmbeddedStore reports what batches gain on SQLite. One caller has one transaction for each call.
func BenchmarkEmbeddedStore(b *testing.B) {
	out := benchmarkOf(b, "authority/internal/engine", "AcquireRelease/sqlite/callers=(1|256)$")
	gain := medianFigure(b, out, "callers=256", "pairs/s") / medianFigure(b, out, "callers=1", "pairs/s")
	reportFigure(b, "embedded store, 256 callers: pairs a second, one transaction for each call = 1", gain, measure.AtLeast(20))
}

// benchmarkOf runs benchmarks of another package, three times each, and returns their output.
func benchmarkOf(b *testing.B, pkg, pattern string) string {
	out, err := exec.CommandContext(b.Context(), "go", "test", "-vet=off", "-run=^$", "-count=3", "-benchmem", "-bench="+pattern, "../../../"+pkg).CombinedOutput()
	require.NoError(b, err, "%s", out)
	return string(out)
}

// medianFigure returns the median of a unit in the lines of one benchmark.
func medianFigure(b *testing.B, out, name, unit string) float64 {
	var values []float64
	for _, m := range regexp.MustCompile(name+`\b.*\s([\d.]+) `+unit).FindAllStringSubmatch(out, -1) {
		value, err := strconv.ParseFloat(m[1], 64)
		require.NoError(b, err)
		values = append(values, value)
	}
	require.NotEmpty(b, values, "%s of %s in:\n%s", unit, name, out)
	return measure.Median(values)
}

package scale_test

import (
	"bytes"
	"cmp"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/measure"
)

const (
	defaultWayRounds = 3
	megabyte         = 1 << 20
)

// wayTable has the rows of the benchmarks named Way.
var wayTable [][]string

// work does something of size n, checks the result, and returns the time that counts.
type work func(n int) time.Duration

// comparison is one way to use the product, and its baseline.
type comparison struct {
	name  string
	sizes []int
	work  work

	baselineName string
	baseline     work

	// rounds is defaultWayRounds if it is zero.
	rounds int
	// isRate makes the ratio one of rates, and not of times.
	isRate bool
	// target applies to the ratio at the last size.
	target measure.Target
}

func tenfold(n int) []int { return []int{n, 10 * n} }

// compare adds a row for each size to wayTable.
func compare(b *testing.B, c comparison) {
	b.ReportMetric(0, "ns/op") // it says nothing here
	for i, n := range c.sizes {
		ms, baselineMS, ratio := c.measureSize(n)
		var target measure.Target
		if i == len(c.sizes)-1 {
			target = c.target
		}
		if c.isRate {
			ratio = 1 / ratio
		}
		row := []string{c.name, fmt.Sprint(n), measure.Number(ms), c.baselineName, measure.Number(baselineMS)}
		wayTable = append(wayTable, append(row, target.Cells(ratio)...))
	}
}

// measureSize returns medians. The work and its baseline take turns, and every second round has the opposite order.
func (c comparison) measureSize(n int) (ms, baselineMS, ratio float64) {
	var times, baselineTimes, ratios []float64
	for round := range cmp.Or(c.rounds, defaultWayRounds) {
		var took, baselineTook time.Duration
		if round%2 == 0 {
			took = c.work(n)
			baselineTook = c.baseline(n)
		} else {
			baselineTook = c.baseline(n)
			took = c.work(n)
		}
		times = append(times, 1e3*took.Seconds())
		baselineTimes = append(baselineTimes, 1e3*baselineTook.Seconds())
		ratios = append(ratios, took.Seconds()/baselineTook.Seconds())
	}
	return measure.Median(times), measure.Median(baselineTimes), measure.Median(ratios)
}

// repeat returns the work of calling a function n times.
func repeat(do func()) work {
	return func(n int) time.Duration {
		began := time.Now()
		for range n {
			do()
		}
		return time.Since(began)
	}
}

// timeCommand runs a command that has to succeed, and returns its standard output.
func timeCommand(b *testing.B, cmd *exec.Cmd) (output string, took time.Duration) {
	var messages bytes.Buffer
	cmd.Stderr = &messages
	began := time.Now()
	out, err := cmd.Output()
	took = time.Since(began)
	require.NoError(b, err, "%s: %s", cmd, &messages)
	return string(out), took
}

// parseSeconds reads a time that a program has measured itself.
func parseSeconds(b *testing.B, text string) time.Duration {
	took, err := time.ParseDuration(text + "s")
	require.NoError(b, err)
	return took
}

// runner is a node for jobs, with an authority of its own on the embedded store and the default policy.
type runner struct {
	*fixture.Stack
	b       *testing.B
	sidecar *cluster.Sidecar
}

func startRunner(b *testing.B, providers ...cluster.Provider) runner {
	stack := fixture.Start(b, cluster.Serving{Policy: map[string]any{"version": 1}})
	return addRunner(b, stack, providers...)
}

// addRunner gives the sidecar the times of docs/guides/via.md, so that a busy machine ends no lease.
func addRunner(b *testing.B, stack *fixture.Stack, providers ...cluster.Provider) runner {
	times := cluster.InstalledSession()
	times.TTL = time.Minute
	times.UncertainAfter = 45 * time.Second
	times.Margin = 10 * time.Second
	sidecar := stack.StartSidecar(cluster.SidecarConfig{Node: "runner", Session: times, Providers: providers})
	r := runner{Stack: stack, b: b, sidecar: sidecar}
	timeCommand(b, r.command("run", "--scope", "acme/custom:first", "--wait", "1m", "--", "true")) // waits for the session
	return r
}

// command prepares `forgeyard` for a job.
func (r runner) command(args ...string) *exec.Cmd { return r.JobCommand(r.sidecar, args...) }

// script prepares a shell script of a job. It has `forgeyard` on its PATH, and n in $N.
func (r runner) script(text string, n int) *exec.Cmd {
	cmd := exec.CommandContext(r.b.Context(), "sh", "-ec", text)
	cmd.Dir = r.Dir
	cmd.Env = append(r.command().Env, "PATH="+r.Bin+":/usr/bin:/bin", fmt.Sprint("N=", n))
	return cmd
}

// printsOK returns the work of a script that has to print n lines with "ok".
func (r runner) printsOK(script string) work {
	return func(n int) time.Duration {
		output, took := timeCommand(r.b, r.script(script, n))
		require.Equal(r.b, strings.Repeat("ok\n", n), output, script)
		return took
	}
}

// inLoop returns a script that runs a step $N times, with its number in $i.
func inLoop(step string) string { return "for i in $(seq $N); do " + step + "; done" }

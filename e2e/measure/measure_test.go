package measure_test

import (
	"bufio"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/measure"
	"github.com/forgeyard/concurrency/shared/testkit/exectest"
)

func TestProcessorTimeIsFinerThanClockTicks(t *testing.T) {
	first, err := measure.ProcessorTime(os.Getpid())
	require.NoError(t, err)
	second, err := measure.ProcessorTime(os.Getpid())
	require.NoError(t, err)
	require.Greater(t, second, first)
	require.NotZero(t, first%measure.Tick+second%measure.Tick)
}

func TestTreeTimeKeepsTheTimeOfAChildThatEnded(t *testing.T) {
	exectest.SkipIfShort(t)
	// The child of the shell works until it has used five ticks, and ends after a line of input.
	const child = `while read -ra f </proc/$BASHPID/stat; ((f[13] + f[14] < 5)); do :; done; echo worked; read -r`
	shell := exec.CommandContext(t.Context(), "bash", "-c", "("+child+"); echo ended; read -r")
	in, err := shell.StdinPipe()
	require.NoError(t, err)
	out, err := shell.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, shell.Start())
	lines := bufio.NewScanner(out)
	for _, want := range []string{"worked", "ended"} {
		require.True(t, lines.Scan())
		require.Equal(t, want, lines.Text())
		own, err := measure.ProcessorTime(shell.Process.Pid)
		require.NoError(t, err)
		tree, err := measure.TreeTime(shell.Process.Pid)
		require.NoError(t, err)
		require.GreaterOrEqual(t, tree-own, 5*measure.Tick, want)
		_, err = in.Write([]byte("\n"))
		require.NoError(t, err)
	}
	require.NoError(t, shell.Wait())
	_, err = measure.TreeTime(shell.Process.Pid)
	require.Error(t, err, "a process that is gone must not look idle")
}

func TestMemoryOfAProcess(t *testing.T) {
	m, err := measure.MemoryOf(os.Getpid())
	require.NoError(t, err)
	require.Greater(t, m.Own, 100e3)
	require.Greater(t, m.Resident, m.Own)
}

func TestPercentilesAndMedians(t *testing.T) {
	require.Equal(t, 2, measure.Percentile([]int{4, 1, 3, 2}, 50))
	require.Equal(t, 4, measure.Percentile([]int{4, 1, 3, 2}, 99))
	require.Zero(t, measure.Percentile([]int{}, 99))
	require.Equal(t, 2.5, measure.Median([]float64{4, 1, 3, 2}))
	require.Equal(t, 3.0, measure.Median([]float64{9, 1, 3}))
}

func TestATableShowsWhetherTargetsAreMet(t *testing.T) {
	var out strings.Builder
	measure.Table(&out, []string{"measured", "target", "met"}, [][]string{
		measure.AtLeast(0.7).Cells(0.512), measure.AtMost(0).Cells(0), measure.Target{}.Cells(1234.5678),
	})
	require.Equal(t, `| measured | target        | met |
| ---      | ---           | --- |
| 0.51     | at least 0.70 | no  |
| 0        | at most 0     | yes |
| 1235     |               |     |

`, out.String())
}

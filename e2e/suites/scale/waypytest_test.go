package scale_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	"github.com/forgeyard/concurrency/e2e/internal/pyclient"
)

const boardTests = `
import os
import pytest

each_number = pytest.mark.parametrize("number", range(int(os.environ["N"])))

@each_number
def test_held(forgeyard_hold, number):
    assert forgeyard_hold("model=imx8").epoch == int(os.environ["FORGEYARD_EPOCH"])

@each_number
def test_plain(number):
    pass
`

// BenchmarkWayJobPytest times tests whose fixture shares the board of the run around them.
func BenchmarkWayJobPytest(b *testing.B) {
	board := map[string]any{"scope": "acme/device:board-1", "labels": map[string]any{"model": "imx8"}}
	rule := map[string]any{"match": "acme/device:*", "why": "it needs no reset", "on_unclean_end": "free"}
	r := addRunner(b, fixture.Start(b, cluster.Serving{
		Policy: map[string]any{"version": 1, "rules": []any{rule}},
		More:   map[string]any{"devices": []any{board}},
	}))
	r.Env = append(r.Env, "PYTHONDONTWRITEBYTECODE=") // pytest would compile the plugin at each start
	python, err := pyclient.Install(r.Dir)
	require.NoError(b, err)
	require.NoError(b, os.WriteFile(filepath.Join(r.Dir, "test_board.py"), []byte(boardTests), 0o600))
	passes := func(script string) work {
		return func(n int) time.Duration {
			output, took := timeCommand(b, r.script(script, n))
			require.Contains(b, output, fmt.Sprintf("= %d passed in ", n))
			return took
		}
	}
	pytest := python + " -m pytest "
	inRun := passes("forgeyard run --any model=imx8 -- " + pytest + "test_board.py::test_held")
	inRun(1) // compiles the plugin
	compare(b, comparison{
		name:         "pytest: n tests with a fixture inside a run",
		sizes:        tenfold(20),
		work:         inRun,
		baselineName: withoutUs,
		baseline:     passes(pytest + "-p no:forgeyard test_board.py::test_plain"),
	})
}

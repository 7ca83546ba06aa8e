package confine_test

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestManyConnections makes rounds of 1,000 connections, 300 at a time, in one job. It prints the time of each.
func TestManyConnections(t *testing.T) {
	m := enterMachine(t, nil)
	if m == nil {
		return
	}
	rounds := 3
	if os.Getenv("LONG") != "" {
		rounds = 20
	}
	countDescriptors := func() int {
		open, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", m.sidecar.PID()))
		require.NoError(t, err)
		return len(open)
	}
	before := countDescriptors()

	job, log := m.runScript(t, slices.Concat(asUser().wrapper, m.confineCommand()), fmt.Sprintf(`TIMEFORMAT=%%Rs
		for _ in {1..%d}; do
			time curl -sS --no-progress-meter --parallel --parallel-immediate --parallel-max 300 'api:8080/[1-1000]' | grep -c server
		done`, rounds))

	require.Empty(t, log)
	require.Regexp(t, fmt.Sprintf(`^(1000\n[0-9.]+s\n){%d}$`, rounds), job.output)
	require.Equal(t, 2*1000*rounds, len(job.servers), "one connection and one request for each")
	m.waitUntil("the sidecar has closed all of them", func() bool { return countDescriptors() <= before+5 })
	t.Log(strings.Fields(strings.ReplaceAll(job.output, "1000\n", "")))
}

package scale_test

import (
	"bufio"
	"fmt"
	"io"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/measure"
)

const (
	plainStep  = `/bin/echo ok`
	effectStep = `forgeyard effect --provider git --operation push --key "$FORGEYARD_LEASE-$i" -- ` + plainStep
)

// acquireScript fails unless each of its $N runs shares the lease of `acquire`.
const acquireScript = `
eval "$(forgeyard acquire --scope acme/custom:steps --for 10m)"
for i in $(seq $N); do
	forgeyard run --scope acme/custom:steps -- sh -ec 'test "$FORGEYARD_LEASE" = "$0"; echo ok' "$FORGEYARD_LEASE"
done
forgeyard release >&2
`

// inRun returns a script that runs another one under a lock. That one must have no single quote.
func inRun(script string) string {
	return "forgeyard run --scope acme/custom:steps -- sh -ec '" + script + "'"
}

// BenchmarkWaySteps times the steps of a job after `acquire`, and as effects.
func BenchmarkWaySteps(b *testing.B) {
	r := startRunner(b)
	plain := r.printsOK(inRun(inLoop(plainStep)))
	compare(b, comparison{
		name:         "`acquire`, n runs, `release`",
		sizes:        tenfold(1),
		work:         r.printsOK(acquireScript),
		baselineName: "one run with n commands",
		baseline:     plain,
	})
	compare(b, comparison{
		name:         "a run with n `effect` steps",
		sizes:        tenfold(5),
		work:         r.printsOK(inRun(inLoop(effectStep))),
		baselineName: "one run with n commands",
		baseline:     plain,
	})
	// Only the step has the variable of Jenkins, so the row leaves out the wait of the run around it.
	compare(b, comparison{
		name:         "a run with n `effect` steps on Jenkins",
		sizes:        []int{1},
		work:         r.printsOK(inRun(inLoop("JENKINS_URL=https://jenkins.example.com/ " + effectStep))),
		baselineName: "outside Jenkins",
		baseline:     r.printsOK(inRun(inLoop(effectStep))),
	})
}

// BenchmarkWayBusyNode times one job on a node that holds many other leases.
func BenchmarkWayBusyNode(b *testing.B) {
	busy := startRunner(b)
	empty := startRunner(b)
	others := &callers{b: b, world: &world{sidecar: busy.sidecar}}
	compare(b, comparison{
		name:  "`acquire`, a run, `release` beside n leases",
		sizes: tenfold(1000),
		work: func(leases int) time.Duration {
			others.acquireLeases(leases)
			return busy.printsOK(acquireScript)(1)
		},
		baselineName: "empty node",
		baseline:     func(int) time.Duration { return empty.printsOK(acquireScript)(1) },
		rounds:       15,
		target:       measure.AtMost(1.5),
	})
}

// BenchmarkWayOnce times new requests, requests that are done, and how late waiters learn of the end.
func BenchmarkWayOnce(b *testing.B) {
	const once = `forgeyard once --operation acme/publish --subject shop --request same`
	const publish = `sh -c 'echo ok >"$FORGEYARD_RESULT"'`
	r := startRunner(b)
	runs := r.printsOK(inLoop(inRun(plainStep)))
	compare(b, comparison{
		name:         "`once`: n new requests",
		sizes:        tenfold(2),
		work:         r.printsOK(inLoop(once + ` --key "$$-$i" -- ` + publish)),
		baselineName: "n runs",
		baseline:     runs,
	})

	r.printsOK(once + ` --key done -- ` + publish)(1)
	compare(b, comparison{
		name:         "`once`: n requests that are done",
		sizes:        tenfold(2),
		work:         r.printsOK(inLoop(once + ` --key done -- false`)),
		baselineName: "n runs",
		baseline:     runs,
	})

	key := 0
	compare(b, comparison{
		name:  "`once`: from the end until n waiters have ended",
		sizes: tenfold(1),
		work: func(n int) time.Duration {
			key++
			request := fmt.Sprintf("exec %s --key awaited-%d --wait 1m -- ", once, key)
			return r.timeWaiters(request+`sh -c 'echo started; cat; echo ok >"$FORGEYARD_RESULT"'`, request+"false", n)
		},
		baselineName: "n shared runs that wait",
		baseline: func(n int) time.Duration {
			const run = "exec forgeyard run --scope acme/custom:awaited --wait 1m "
			return r.timeWaiters(run+`-- sh -c 'echo started; cat'`, run+"--shared -- "+plainStep, n)
		},
	})
}

// timeWaiters closes the input of the first script when n waiters have said that they wait. It returns the time from
// then until each of them has printed "ok" and ended.
func (r runner) timeWaiters(firstScript, waiterScript string, n int) time.Duration {
	first := r.script(firstScript, 1)
	input, err := first.StdinPipe()
	require.NoError(r.b, err)
	require.Equal(r.b, "started\n", r.readLine(r.startWithOutput(first)))

	outputs := map[*exec.Cmd]*bufio.Reader{}
	for range n {
		waiter := r.script(waiterScript, 1)
		outputs[waiter] = r.startWithOutput(waiter)
	}
	for _, output := range outputs {
		require.Contains(r.b, r.readLine(output), "wait")
	}

	began := time.Now()
	require.NoError(r.b, input.Close())
	for waiter, output := range outputs {
		rest, err := io.ReadAll(output)
		require.NoError(r.b, err)
		require.NoError(r.b, waiter.Wait(), "%s", rest)
		require.Regexp(r.b, `(?m)^ok$`, string(rest))
	}
	took := time.Since(began)
	require.NoError(r.b, first.Wait())
	return took
}

// startWithOutput returns the standard output of a command together with its standard error.
func (r runner) startWithOutput(cmd *exec.Cmd) *bufio.Reader {
	output, err := cmd.StdoutPipe()
	require.NoError(r.b, err)
	cmd.Stderr = cmd.Stdout
	require.NoError(r.b, cmd.Start())
	return bufio.NewReader(output)
}

func (r runner) readLine(output *bufio.Reader) string {
	line, err := output.ReadString('\n')
	require.NoError(r.b, err, line)
	return line
}

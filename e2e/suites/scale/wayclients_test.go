package scale_test

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
	"github.com/forgeyard/concurrency/shared/epoch"
)

const pairScope = "acme/custom:pairs"

// pythonPairs prints the seconds of its pairs, without the start of Python.
const pythonPairs = `
import sys, time
import forgeyard

last = 0
began = time.perf_counter()
for _ in range(int(sys.argv[2])):
    with forgeyard.hold(sys.argv[1]) as hold:
        assert hold.epoch > last
        last = hold.epoch
print(f"{time.perf_counter() - began:.6f}")
`

// BenchmarkWayClients acquires and releases a scope from Python and over HTTP. Each pair must get a higher epoch.
func BenchmarkWayClients(b *testing.B) {
	r := startRunner(b)
	fromGo := r.pairsFromGo(pairScope)
	compare(b, comparison{
		name:         "Python: n pairs",
		sizes:        tenfold(20),
		work:         r.timePythonPairs,
		baselineName: "Go client",
		baseline:     fromGo,
	})
	compare(b, comparison{
		name:         "HTTP: n pairs",
		sizes:        tenfold(20),
		work:         r.pairsOverHTTP(),
		baselineName: "Go client",
		baseline:     fromGo,
	})
}

func (r runner) timePythonPairs(n int) time.Duration {
	python := fixture.FindProgram(r.b, "python3")
	cmd := exec.CommandContext(r.b.Context(), python, "-B", "-c", pythonPairs, pairScope, fmt.Sprint(n))
	cmd.Env = append(r.command().Env, "PYTHONPATH=../../../sidecar/client/python")
	output, _ := timeCommand(r.b, cmd)
	return parseSeconds(r.b, strings.TrimSpace(output))
}

func (r runner) pairsOverHTTP() work {
	api := r.sidecar.Local()
	r.b.Cleanup(api.Close)
	last := &pb.HoldEvent{}
	return repeat(func() {
		held, err := api.Acquire(r.b.Context(), &pb.HoldRequest{Scope: pairScope})
		require.NoError(r.b, err)
		require.Greater(r.b, held.GetEpoch(), last.GetEpoch())
		last = held
		_, err = api.Release(r.b.Context(), held.GetHoldKey())
		require.NoError(r.b, err)
	})
}

func (r runner) pairsFromGo(name string) work {
	caller := dialSidecar(r.b, r.sidecar.Socket)
	s := parseScope(r.b, name)
	var last epoch.Epoch
	return repeat(func() {
		hold, err := caller.Acquire(r.b.Context(), s)
		require.NoError(r.b, err)
		require.Greater(r.b, hold.Token(), last)
		last = hold.Token()
		_, err = hold.Release(r.b.Context())
		require.NoError(r.b, err)
	})
}

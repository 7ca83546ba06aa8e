package faults_test

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/fixture"
	pb "github.com/forgeyard/concurrency/proto/forgeyard/concurrency/v1"
)

// TestMain lets many cells wait at once, however few processors there are.
func TestMain(m *testing.M) {
	if err := flag.Set("test.parallel", "8"); err != nil {
		panic(err) // it is the testing package's own
	}
	fixture.Main(m)
}

// bench is an authority and its sidecars, as processes.
type bench struct {
	*fixture.Stack
	t *testing.T
}

func startBench(t *testing.T) *bench {
	t.Helper()
	return &bench{Stack: fixture.Start(t, cluster.Serving{Policy: map[string]any{"version": 1}}), t: t}
}

// assignSidecars gives each cell a sidecar: one of its own where that is killed, else the
// same for all of them, but an impatient one where time is to pass.
func (b *bench) assignSidecars(cells []*cell) {
	b.t.Helper()
	var common, late []*cell
	for _, c := range cells {
		switch c.fault.event {
		case sidecarDies:
			b.startSidecar("node-"+c.id(), 0, c)
		case timePasses:
			late = append(late, c)
		case nothing, callerLeaves:
			common = append(common, c)
		}
	}
	b.startSidecar("node", 0, common...)
	b.startSidecar("node-impatient", 5*time.Second, late...)
}

func (b *bench) startSidecar(node string, callLimit time.Duration, cells ...*cell) {
	b.t.Helper()
	var providers []cluster.Provider
	for _, c := range cells {
		if c.form.scheme == "" {
			continue
		}
		providers = append(providers, cluster.Provider{Name: c.id(), URL: c.form.scheme + "://" + c.provider.address, Scopes: []string{scopeOf(c.id())}, Routes: c.form.routes})
	}
	s := b.StartSidecar(cluster.SidecarConfig{
		Node:      node,
		Providers: providers,
		CallLimit: callLimit,
		Settle:    time.Second,
		Session:   cluster.Session{TTL: 15 * time.Second, Interval: time.Second, UncertainAfter: 9 * time.Second, KillGrace: 2 * time.Second, Margin: 2 * time.Second},
	})
	for _, c := range cells {
		c.sidecar, c.forgeyard = s, b.Forgeyard()
	}
}

func scopeOf(id string) string { return "acme/custom:" + id }

// acquireScope takes a scope for this process.
func acquireScope(t *testing.T, s *cluster.Sidecar, id string) *pb.HoldEvent {
	t.Helper()
	hold, err := s.Local().Acquire(t.Context(), &pb.HoldRequest{Scope: scopeOf(id), Holder: &pb.Holder{Kind: "run", Id: id}, Pid: int32(os.Getpid())})
	require.NoError(t, err)
	require.Equal(t, "owned", hold.GetState())
	return hold
}

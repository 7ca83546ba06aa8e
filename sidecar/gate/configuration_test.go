package gate_test

import (
	"errors"
	"runtime"
	"testing"
	"weak"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/sidecar/gate"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

func publishLease(g *gate.Gate, key ownership.Key, lease string, state ownership.State) ownership.Key {
	g.Publish(node.Entry{Term: ownership.Term{Key: key, Lease: lease, State: state}})
	return key
}

func TestConfigure_LeavesEachLeaseTheConfigurationOfItsGrant(t *testing.T) {
	t.Parallel()
	g := gate.New(clock.System())
	require.NoError(t, g.Configure("old", nil))
	live := publishLease(g, ownership.NewKey(), "L1", ownership.Owned)
	waiting := publishLease(g, ownership.NewKey(), "L2", ownership.Waiting)
	require.NoError(t, g.Configure("new", nil))
	require.Error(t, g.Configure("wrong", func([]gate.ConfiguredHold) error { return errors.New("no") }))

	require.Equal(t, "old", g.Configuration(publishLease(g, live, "L1", ownership.Uncertain)))
	require.Equal(t, "old", g.Configuration(publishLease(g, ownership.NewKey(), "L1", ownership.Owned)), "it shares the lease")
	require.Equal(t, "new", g.Configuration(publishLease(g, waiting, "L2", ownership.Owned)))
	require.Equal(t, "new", g.Configuration(ownership.Key{}))
}

func TestConfigure_FreesAConfigurationWithItsLastHold(t *testing.T) {
	t.Parallel()
	g := gate.New(clock.System())
	old := new([64]byte)
	watched := weak.Make(old)
	require.NoError(t, g.Configure(old, nil))
	key := publishLease(g, ownership.NewKey(), "L1", ownership.Owned)
	require.NoError(t, g.Configure("new", nil))
	runtime.GC()
	require.NotNil(t, watched.Value())

	g.Forget(key)
	runtime.GC()
	require.Nil(t, watched.Value())
	runtime.KeepAlive(g)
}

func TestConfiguration_AllocatesNothing(t *testing.T) {
	g := gate.New(clock.System())
	require.NoError(t, g.Configure("old", nil))
	key := publishLease(g, ownership.NewKey(), "L1", ownership.Owned)
	require.NoError(t, g.Configure("new", nil))
	require.Zero(t, testing.AllocsPerRun(100, func() { g.Configuration(key) }))
}

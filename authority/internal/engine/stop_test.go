package engine_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
)

func refuseAll(memory.Point) error { return errors.New("connection refused") }

// stop returns how long a clean stop has taken.
func (c *cluster) stop(ctx context.Context, m *member) (time.Duration, error) {
	began := c.clock.Now()
	stop := m.BeginStop()
	stop.AwaitRecovery(ctx)
	c.silence(m)
	m.Close()
	err := stop.Retire(ctx)
	return c.clock.Now().Sub(began), err
}

func TestStop_DoesNotWaitIfTheDatabaseResponds(t *testing.T) {
	c := newCluster(t)
	first, _, _, _ := c.pair()
	took, err := c.stop(t.Context(), first)
	require.NoError(t, err)
	require.Zero(t, took)
	require.Equal(t, store.Retired, c.membershipOf(first))
}

func TestStop_GivesUpWhenItsLogIsUseless(t *testing.T) {
	c := newCluster(t)
	first, _, _, _ := c.pair()
	first.hook = refuseAll
	c.pass(5 * time.Second)
	took, err := c.stop(t.Context(), first)
	require.Error(t, err)
	require.Equal(t, maxAbsence-5*time.Second, took)
}

func TestStop_DoesNotWaitAfterItsContext(t *testing.T) {
	c := newCluster(t)
	first, second, _, _ := c.pair()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	first.hook = refuseAll
	took, err := c.stop(ctx, first)
	require.Error(t, err)
	require.Zero(t, took)

	_, err = c.stop(ctx, second)
	require.NoError(t, err)
	require.Equal(t, store.Retired, c.membershipOf(second))
}

func TestStop_RecoversFromAFailoverThatBeginsWhileTheServersClose(t *testing.T) {
	c, prod := newCluster(t), environment(t, "prod")
	first, _, a, _ := c.pair()
	standby := c.db.Snapshot()
	acquire(t, first.Engine, a, prod)
	stop := first.BeginStop()
	stop.AwaitRecovery(t.Context())
	c.silence(first)
	first.Close()

	c.db.Restore(standby, memory.Failover)
	require.NoError(t, stop.Retire(t.Context()))
	require.False(t, c.awaitDecision())
	require.Len(t, c.leasesOf(prod), 1)
	require.Equal(t, store.Retired, c.membershipOf(first))
}

package sweeper_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/internal/sweeper"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
)

func TestTheNodeOfAKilledJobIsForgotten(t *testing.T) {
	t.Parallel()
	c := clocktest.New(time.Now())
	ctx, s := t.Context(), inmemory.NewDatabase(inmemory.DatabaseConfig{Now: c.Now}).Open(memory.Options{})
	r := replicatest.Start(t, replicatest.Config{Store: s, Clock: c})
	for _, name := range []string{"job", "machine"} {
		_, err := s.SeeNode(ctx, store.Visit{Node: name, Tenants: r.Register(name, "").Tenants, OneJob: name == "job"})
		require.NoError(t, err)
	}
	chores := sweeper.NewChores(r.Core)
	knownAfter := func(minutes int) (names []string) {
		for range minutes {
			c.Advance(time.Minute)
			require.NoError(t, chores.Sweep(ctx))
			require.NoError(t, chores.Prune(ctx))
		}
		known, err := s.Nodes(ctx)
		require.NoError(t, err)
		for _, n := range known {
			names = append(names, n.Name)
		}
		return names
	}
	require.Equal(t, []string{"job", "machine"}, knownAfter(60))
	require.Equal(t, []string{"machine"}, knownAfter(15))
	open, err := s.Sessions(ctx)
	require.NoError(t, err)
	require.Len(t, open, 1, "a machine may resume its session")
}

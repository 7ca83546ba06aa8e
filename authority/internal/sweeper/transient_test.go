package sweeper_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/operator"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/internal/sweeper"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// fleet is a replica whose time the test moves.
type fleet struct {
	*replicatest.Replica
	t      *testing.T
	clock  *clocktest.Manual
	store  store.Store
	chores *sweeper.Maintenance
}

func newFleet(t *testing.T) *fleet {
	c := clocktest.New(time.Now())
	s := inmemory.NewDatabase(inmemory.DatabaseConfig{Now: c.Now}).Open(memory.Options{})
	r := replicatest.Start(t, replicatest.Config{Store: s, Clock: c})
	return &fleet{Replica: r, t: t, clock: c, store: s, chores: sweeper.NewMaintenance(r.Core)}
}

func (f *fleet) join(name string, oneJob bool) replicatest.Node {
	n := f.Register(name, "")
	_, err := f.store.SeeNode(f.t.Context(), store.Visit{Node: name, Tenants: n.Tenants, OneJob: oneJob})
	require.NoError(f.t, err)
	return n
}

// knownAfter lets time pass, and returns the names of the stored nodes.
func (f *fleet) knownAfter(minutes int) (names []string) {
	for range minutes {
		f.clock.Advance(time.Minute)
		require.NoError(f.t, f.chores.Sweep(f.t.Context()))
		require.NoError(f.t, f.chores.Prune(f.t.Context()))
	}
	known, err := f.store.Nodes(f.t.Context())
	require.NoError(f.t, err)
	for _, n := range known {
		names = append(names, n.Name)
	}
	return names
}

func TestTheNodeOfAKilledJobIsForgotten(t *testing.T) {
	t.Parallel()
	f := newFleet(t)
	f.join("job", true)
	f.join("machine", false)
	require.Equal(t, []string{"job", "machine"}, f.knownAfter(60))
	require.Equal(t, []string{"machine"}, f.knownAfter(15))
	open, err := f.store.Sessions(t.Context())
	require.NoError(t, err)
	require.Len(t, open, 1, "a machine may resume its session")
}

func TestFC51_TheNodeOfAJobStaysWhileAScopeWaitsForItsReport(t *testing.T) {
	t.Parallel()
	ctx, f := t.Context(), newFleet(t)
	prod, err := scope.Parse("acme/environment:prod")
	require.NoError(t, err)
	require.NoError(t, f.store.Transact(ctx, store.Batch{Scopes: []scope.Scope{prod}}, func(l store.Loaded) (store.Changes, error) {
		rec := l.Scopes[prod.ID()]
		rec.State, rec.Forgotten, rec.ForgottenAt = lease.Blocked, true, l.Now.Add(-time.Second)
		return store.Changes{Scopes: []lease.Record{rec}}, nil
	}))
	f.join("killed", true)
	f.join("stopped", true).Close()
	f.join("machine", false)

	require.Equal(t, []string{"killed", "machine", "stopped"}, f.knownAfter(80))
	open, err := f.store.Sessions(ctx)
	require.NoError(t, err)
	require.Len(t, open, 2, "an ended session is deleted some day, and the scope would open without its report")

	for _, name := range []string{"killed", "stopped"} {
		_, err := f.Operator.RemoveNode(ctx, replicatest.Admin(), operator.NodeDecision{Node: name, Reason: "the pod is gone"})
		require.NoError(t, err)
	}
	later := f.join("later", true)
	require.NoError(t, f.store.NodeReported(ctx, later.Node, later.Tenants, f.clock.Now()))
	f.knownAfter(80)
	open, err = f.store.Sessions(ctx)
	require.NoError(t, err)
	require.Len(t, open, 1, "the scope waits only for the machine now")
}

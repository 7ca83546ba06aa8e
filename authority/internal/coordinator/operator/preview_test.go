package operator_test

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/replica/replicatest"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/lease"
)

// transactionCounter counts the transactions, each of which takes locks.
type transactionCounter struct {
	store.Store
	begun atomic.Int64
}

func (c *transactionCounter) Transact(ctx context.Context, b store.Batch, decide func(store.Loaded) (store.Changes, error)) error {
	c.begun.Add(1)
	return c.Store.Transact(ctx, b, decide)
}

func TestAPreviewFollowsSetsWithoutATransactionAndHidesOtherTenants(t *testing.T) {
	t.Parallel()
	const own, foreign = "acme/environment:prod", "globex/environment:prod"
	replicatest.OnBothStores(t, func(t *testing.T, db replicatest.Database) {
		counter := &transactionCounter{Store: db.Open(t, clock.System())}
		r := replicatest.Start(t, replicatest.Config{Store: counter, Clock: clock.System()})
		node := r.Register("node-a", "")
		held := node.Hold(own, "web-6")
		set := node.Acquisition(own, "set", time.Hour)
		set.ScopeRequests = append(set.ScopeRequests, nodes.ScopeRequest{Scope: foreign, Lease: ulid.Make().String()})
		node.Acquire(set, lease.Queued)
		node.Acquire(node.Acquisition(foreign, "secret", time.Hour), lease.Queued)
		r.Engine.Close() // so that no follow-up transaction runs any more
		before := counter.begun.Load()

		all, err := r.Operator.PreviewForceRelease(t.Context(), replicatest.Admin(), held.Scope, held.Epoch, false)
		require.NoError(t, err)
		require.Equal(t, "set", all.Granted[0].Holder.ID)
		require.Equal(t, "set", all.Unclean.Parked[0].Holder.ID)
		require.Equal(t, "secret", all.Unclean.Granted[0].Holder.ID, "the parked set lets it pass")

		reader := access.Operator{Name: "dev", Roles: []access.Role{access.Read}, Tenants: []string{"acme"}}
		seen, err := r.Operator.PreviewForceRelease(t.Context(), reader, held.Scope, held.Epoch, false)
		require.NoError(t, err)
		require.Len(t, seen.Granted[0].ScopeRequests, 1)
		require.Empty(t, seen.Unclean.Granted)
		reader.Tenants = []string{"globex"}
		_, err = r.Operator.PreviewForceRelease(t.Context(), reader, held.Scope, held.Epoch, false)
		require.ErrorIs(t, err, coordinator.ErrNotFound)
		require.Equal(t, before, counter.begun.Load())
	})
}

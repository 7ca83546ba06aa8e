package inmemory_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/authority/store/memory"
	"github.com/forgeyard/concurrency/shared/lease"
)

func TestALostGrantIsReclaimedOnlyByItsNodeAndOnlyOnce(t *testing.T) {
	w := newWorld(t)
	r := w.start(inmemory.Config{})
	holder, other := w.register(r, "holder"), w.register(r, "other")
	standby := w.db.Snapshot()
	granted := holder.acquire(0, "prod")
	w.db.Restore(standby, memory.Failover)
	_, err := w.db.Open(memory.Options{}).RegisterReplica(t.Context(), store.Incarnation{ID: "another replica", Live: time.Minute, MayReclaim: true})
	require.NoError(t, err)
	w.second(holder)
	reclaim := func(s session) lease.Answer {
		a, _, err := r.Nodes.ReclaimLostGrant(t.Context(), s.caller, s.request(), *granted.Lease, "", granted.Receipt)
		require.NoError(t, err)
		return a
	}

	require.Contains(t, reclaim(other).Detail, "was not sealed")
	require.Equal(t, lease.Claimed, reclaim(holder).Code)
	holder.release(granted.Lease)
	require.Equal(t, lease.Lost, reclaim(holder).Code, "a late retry")
}

package storetest

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

func usageCases() []Case {
	return []Case{{"usage/what is held or waited for, and nothing that has ended", testUsageListsHeldAndWaiting}}
}

func testUsageListsHeldAndWaiting(t *testing.T, b *Bench) {
	holder, waiter := b.openSession(t, "n1", MaxTTL), b.openSession(t, "n2", MaxTTL)
	foreign, err := scope.Parse("umbrella/merge-target:repo/main")
	require.NoError(t, err)
	own := scopeNamed(t, "held")
	held := b.acquireAndClaim(t, foreign, holder)
	b.endLease(t, b.acquireAndClaim(t, scopeNamed(t, "ended"), holder), holder, true)
	both, gone := b.newWaiter(waiter, 0, own, foreign), b.newWaiter(waiter, 0, own)
	b.writeWaiters(t, both, gone)
	b.writeWaiters(t, gone.Leave(b.Start.Now, lease.Cancelled, ""))

	usages, ok := b.Store.(store.Usages)
	require.True(t, ok, "quotas need store.Usages")
	uses, err := usages.Usage(t.Context())
	require.NoError(t, err)
	require.ElementsMatch(t, []store.Use{
		{ID: held.ID, Session: holder.ID, Tenant: "umbrella"},
		{ID: both.ID, Waits: true, Session: waiter.ID, Tenant: own.Tenant()},
		{ID: both.ID, Waits: true, Session: waiter.ID, Tenant: "umbrella"},
	}, uses)
}

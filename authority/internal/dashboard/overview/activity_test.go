package overview_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/dashboard/overview"
	"github.com/forgeyard/concurrency/shared/lease"
)

func listBusyNames(a overview.Activity) (names []string) {
	for _, s := range a.Busy {
		names = append(names, s.Scope.Scope.Name())
	}
	return names
}

func TestActivity_HasTheLongestWaitFirst(t *testing.T) {
	b := setup(t)
	n := b.join("node-a", "acme")
	for _, name := range []string{"alone", "later", "sooner"} {
		n.acquire("holder", "acme/environment:"+name)
	}
	n.acquire("first", "acme/environment:sooner")
	b.pass(time.Minute)
	n.acquire("second", "acme/environment:later", "acme/environment:sooner")

	board := b.fresh("acme")
	require.Equal(t, []string{"sooner", "later", "alone"}, listBusyNames(board.Activity))
	require.Empty(t, board.Activity.Folded)
	require.Equal(t, 3, board.Activity.HeldScopes)
	require.Equal(t, 2, board.Activity.WaitingJobs)
	require.WithinDuration(t, board.Now.Add(-time.Minute), board.Activity.OldestWait, time.Second)
}

func TestActivity_FoldsShardsAndKeepsADeployment(t *testing.T) {
	const shards = 200
	b := setup(t)
	nodes := []*node{b.join("node-a", "acme"), b.join("node-b", "acme")}
	for i := range shards {
		shard := fmt.Sprintf("acme/custom:shard-%03d", i)
		nodes[i%2].acquireAs(lease.Holder{Kind: lease.HolderController, ID: "active"}, shard)
		nodes[(i+1)%2].acquireAs(lease.Holder{Kind: lease.HolderController, ID: "standby"}, shard)
	}
	nodes[0].acquire("web-6", "acme/environment:prod")
	nodes[0].acquire("repair", "acme/custom:shard-150")

	a := b.fresh("acme").Activity
	require.Len(t, a.Busy, overview.MaxBusyScopes)
	require.Equal(t, "shard-150", listBusyNames(a)[0])
	require.Contains(t, listBusyNames(a), "prod")
	require.Equal(t, 1, a.Busy[0].Standbys())
	require.Equal(t, 1, a.WaitingJobs, "a standby is no waiting job")
	const folded = shards + 1 - overview.MaxBusyScopes
	require.Equal(t, []overview.FoldedScopes{{Kind: "custom", Scopes: folded, Leases: folded, Nodes: 2}}, a.Folded)
}

func TestActivity_CountsTheJobsThatWaitForFoldedScopes(t *testing.T) {
	b := setup(t)
	n := b.join("node-a", "acme")
	for i := range overview.MaxBusyScopes + 3 {
		name := fmt.Sprintf("acme/environment:service-%02d", i)
		n.acquire("holder", name)
		n.acquire("next", name)
	}
	want := overview.FoldedScopes{Kind: "environment", Scopes: 3, Leases: 3, Nodes: 1, WaitingJobs: 3}
	require.Equal(t, []overview.FoldedScopes{want}, b.fresh("acme").Activity.Folded)
}

func TestI10_AnActivityHasNothingOfOtherTenants(t *testing.T) {
	b := setup(t)
	n := b.join("node-a", "acme", "globex")
	n.acquire("secret-1", "globex/environment:prod")
	n.acquire("secret-2", "globex/environment:prod")
	require.Zero(t, b.fresh("acme").Activity)
	require.Len(t, b.fresh("globex").Activity.Busy, 1)
}

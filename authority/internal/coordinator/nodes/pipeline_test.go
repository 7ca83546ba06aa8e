package nodes_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/internal/auth/access"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/nodes"
	"github.com/forgeyard/concurrency/authority/internal/coordinator/quota"
	"github.com/forgeyard/concurrency/shared/lease"
)

func (b *limited) requestOf(lineage, name string) nodes.Acquisition {
	r := b.request(name)
	r.Lineage = lineage
	return r
}

// releaseAndKeep claims a lease, and releases it with a request for a keep.
func (b *limited) releaseAndKeep(l *lease.Lease) lease.Answer {
	b.t.Helper()
	ref := nodes.Ref{Request: b.command(), Scope: l.Scope.String(), Lease: l.ID, Epoch: l.Epoch}
	_, _, err := b.Claim(b.t.Context(), b.caller, ref)
	require.NoError(b.t, err)
	ref.Request = b.command()
	a, _, err := b.Release(b.t.Context(), b.caller, ref, nodes.Ending{Why: lease.Released, KeepFor: time.Hour})
	require.NoError(b.t, err)
	require.Equal(b.t, lease.Done, a.Code, a.Detail)
	return a
}

func (b *limited) holds(lineage, name string) *lease.Lease {
	b.t.Helper()
	return b.acquires(b.requestOf(lineage, name), lease.Acquired, lease.NoReason).Lease
}

func (b *limited) giveBack(lineage, name string) lease.Answer {
	a, _, err := b.GiveBack(b.t.Context(), b.caller, b.command(), "acme/workflow-group:"+name, lineage)
	require.NoError(b.t, err)
	return a
}

func TestTheNextJobOfAKeepPassesEveryQuota(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]quota.Config{
		"leases of the tenant":  {Tenants: []quota.Rule{{Match: "*", MaxLeases: new(2)}}},
		"leases of the node":    {Nodes: []quota.Rule{{Match: "*", MaxLeases: new(2)}}},
		"waiting of the tenant": {Tenants: []quota.Rule{{Match: "*", MaxWaiting: new(1)}}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			b := newLimited(t)
			b.releaseAndKeep(b.holds("p77", "prod"))
			b.holds("other", "dns")
			for range 5 { // more than a nested request could pass
				b.acquires(b.request("prod"), lease.Queued, lease.NoReason)
			}
			b.quotas.Replace(t.Context(), c)
			b.acquires(b.requestOf("p78", "prod"), lease.Busy, lease.QuotaExceeded)

			apply := b.requestOf("p77", "prod")
			apply.ScopeRequests = append(apply.ScopeRequests, b.request("dns").ScopeRequests...)
			b.acquires(apply, lease.Queued, lease.NoReason)
		})
	}
}

func TestEachLevelOfNestingMayUseAQuotaOnceMore(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.limit(quota.Rule{MaxLeases: new(2)})
	b.holds("p", "prod")
	b.acquires(b.requestOf("q", "prod"), lease.Queued, lease.NoReason)
	b.acquires(b.requestOf("q/1", "a"), lease.Busy, lease.QuotaExceeded)

	b.holds("p/1", "a")
	second := b.holds("p/2", "b")
	b.acquires(b.requestOf("p/3", "c"), lease.Busy, lease.QuotaExceeded)
	b.finishes(b.holds("p/1/1", "d"))
	b.finishes(second)
	b.holds("p/3", "c")
}

func TestANestedRequestPassesNoRate(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.limit(quota.Rule{MaxLeases: new(1), Rate: new(0.1), Burst: new(2)})
	b.holds("p", "prod")
	b.finishes(b.holds("p/1", "a"))
	b.acquires(b.requestOf("p/2", "a"), lease.Busy, lease.RateLimited)
}

func TestOnlyANodeThatMayAcquireAScopeGivesItBack(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	b.releaseAndKeep(b.holds("p77", "prod"))
	b.grants.Replace([]access.NodeGrant{{Match: "n*"}})
	require.Equal(t, lease.NotAllowed, b.giveBack("p77", "prod").Reason)
	b.grants.Replace(nil)
	require.Equal(t, lease.Done, b.giveBack("p77", "prod").Code)
}

func TestAJobThatRunsOrWaitsAtAGiveBackKeepsNothing(t *testing.T) {
	t.Parallel()
	b := newLimited(t)
	running := b.holds("pr-9/eu", "prod")
	waiting := b.requestOf("pr-9/us", "prod")
	waiting.ScopeRequests = append(waiting.ScopeRequests, b.request("dns").ScopeRequests...)
	b.acquires(waiting, lease.Queued, lease.NoReason)
	b.acquires(b.requestOf("pr-90", "prod"), lease.Queued, lease.NoReason)
	require.Equal(t, lease.AlreadyEnded, b.giveBack("pr-9", "prod").Code)
	held := func(name string) *lease.Lease {
		set, err := b.FetchSet(t.Context(), b.caller, b.session, "nonce", nil)
		require.NoError(t, err)
		for _, l := range set.Leases {
			if l.Scope.Name() == name {
				return &l
			}
		}
		return nil
	}

	require.Equal(t, "it was given back by node n1 before this job had ended", b.releaseAndKeep(running).Detail)
	b.awaitFollowUps()
	require.Equal(t, lease.NotKept, b.releaseAndKeep(held("prod")).Reason)
	require.NotNil(t, b.releaseAndKeep(held("dns")).Holder, "only prod was given back")
	require.NotNil(t, b.releaseAndKeep(held("prod")).Holder, "another pipeline")
	b.giveBack("pr-90", "prod")
	require.NotNil(t, b.releaseAndKeep(b.holds("pr-9", "prod")).Holder, "a later run")
}

// awaitFollowUps returns when the engine has run what earlier commands have left to it.
func (b *limited) awaitFollowUps() { b.giveBack("nobody", "nothing") }

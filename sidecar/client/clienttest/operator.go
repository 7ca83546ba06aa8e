package clienttest

import (
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// Authority calls f with the replica, for whatever else an operator can do. f must not block, and must
// not call the Cluster.
func (c *Cluster) Authority(f func(*inmemory.Replica)) {
	synctest.Wait()
	defer synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	f(c.replica)
}

func testAdmin() inmemory.Person { return inmemory.Admin("test") }

// Leases lists the leases of a scope that have not ended, newest first.
func (c *Cluster) Leases(s scope.Scope) (leases []lease.Lease) {
	c.Authority(func(r *inmemory.Replica) {
		list, err := r.People.Leases(c.t.Context(), testAdmin(), inmemory.LeaseQuery{Scope: s.String()})
		require.NoError(c.t, err)
		for _, row := range list.Rows {
			leases = append(leases, row.Lease)
		}
	})
	return leases
}

// ForceRelease revokes every lease of a scope, as an operator does.
func (c *Cluster) ForceRelease(s scope.Scope, reason string) {
	c.t.Helper()
	leases := c.Leases(s)
	require.NotEmpty(c.t, leases, "%s is not held", s)
	c.Authority(func(r *inmemory.Replica) {
		for _, l := range leases {
			c.requireAccepted(r.People.ForceRelease(c.t.Context(), testAdmin(), inmemory.ForceRelease{
				CommandID: r.NewID(), Scope: s.String(), Epoch: l.Epoch, Reason: reason,
			}))
		}
	})
}

// Reopen opens a blocked scope, as an operator does. It records outcome, effect.Succeeded or
// effect.Failed, for every effect that has none.
func (c *Cluster) Reopen(s scope.Scope, outcome effect.State) {
	const seen = "checked by the test"
	ctx := c.t.Context()
	c.Authority(func(r *inmemory.Replica) {
		c.requireAccepted(r.People.Reconcile(ctx, testAdmin(), inmemory.PersonClaim{CommandID: r.NewID(), Scope: s.String(), Reason: seen}))
		left, err := r.People.Evidence(ctx, testAdmin(), s.String())
		require.NoError(c.t, err)
		found := inmemory.Finding{Reopen: true, Seen: seen}
		for _, e := range left.Effects {
			if e.Unresolved() {
				found.Resolutions = append(found.Resolutions, lease.Resolution{Effect: e.Effect.ID, Outcome: outcome, Seen: seen})
			}
		}
		c.requireAccepted(r.People.Resolve(ctx, testAdmin(), r.NewID(), s.String(), found))
	})
}

// requireAccepted fails the test if the authority refused a command.
func (c *Cluster) requireAccepted(a lease.Answer, _ bool, err error) {
	require.NoError(c.t, err)
	require.NotContains(c.t, []lease.Code{lease.Rejected, lease.Busy}, a.Code, "%s: %s", a.Reason, a.Detail)
}

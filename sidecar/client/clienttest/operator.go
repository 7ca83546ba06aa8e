package clienttest

import (
	"testing/synctest"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

// withReplica calls f with the replica. f must not block, and must
// not call the Cluster.
func (c *Cluster) withReplica(f func(*inmemory.Replica)) {
	synctest.Wait()
	defer synctest.Wait()
	c.replica.Lock()
	defer c.replica.Unlock()
	f(c.replica.Replica)
}

func (c *Cluster) operator(r *inmemory.Replica) sidecartest.Operator {
	return sidecartest.Operator{T: c.t, Replica: r, Name: "test"}
}

// Leases lists the leases of a scope that have not ended, newest first.
func (c *Cluster) Leases(s scope.Scope) (leases []lease.Lease) {
	c.withReplica(func(r *inmemory.Replica) { leases = c.operator(r).ListLeases(s) })
	return leases
}

// ForceRelease revokes every lease of a scope, as an operator does.
func (c *Cluster) ForceRelease(s scope.Scope, reason string) {
	c.t.Helper()
	c.withReplica(func(r *inmemory.Replica) { c.operator(r).ForceRelease(s, reason) })
}

// Reopen opens a blocked scope, as an operator does. It records outcome, effect.Succeeded or
// effect.Failed, for every effect that has none.
func (c *Cluster) Reopen(s scope.Scope, outcome effect.State) {
	c.withReplica(func(r *inmemory.Replica) { c.operator(r).Reopen(s, outcome) })
}

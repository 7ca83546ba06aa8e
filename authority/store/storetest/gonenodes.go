package storetest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/store"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
)

// seeMachine records a visit with a certificate of this life that has expired a minute ago.
func (b *Bench) seeMachine(t *testing.T, name string, life time.Duration) {
	t.Helper()
	end := b.Start.Now.Truncate(time.Second).Add(-time.Minute)
	_, err := b.Store.SeeNode(t.Context(), store.Visit{
		Node: name, Tenants: []string{"acme"}, Certificate: store.Certificate{Issuer: "ca", IssuedAt: end.Add(-life), ExpiresAt: end},
	})
	require.NoError(t, err)
}

// pruneMachines keeps ended sessions, and returns the names of the nodes that are left.
func (b *Bench) pruneMachines(t *testing.T, machines, decided time.Duration) (names []string) {
	t.Helper()
	keep := store.Retention{Commands: time.Hour, Ended: time.Hour, Audit: time.Hour, Machines: machines, Decided: decided}
	require.NoError(t, b.Store.Prune(t.Context(), keep, 100))
	all, err := b.Store.Nodes(t.Context())
	require.NoError(t, err)
	for _, n := range all {
		names = append(names, n.Name)
	}
	return names
}

func (b *Bench) endSessionOfMachine(t *testing.T, s lease.Session) {
	t.Helper()
	s.End, s.EndedAt = lease.SessionClosed, b.Start.Now
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Nodes: []string{s.Node}}, func(store.Loaded) (store.Changes, error) {
		return store.Changes{Sessions: []lease.Session{s}}, nil
	}))
}

// leaveUnsettledLease blocks a scope by a lease of the node.
func (b *Bench) leaveUnsettledLease(t *testing.T, node string) {
	t.Helper()
	sc, err := scope.Parse("acme/environment:left")
	require.NoError(t, err)
	require.NoError(t, b.Store.Transact(t.Context(), store.Batch{Scopes: []scope.Scope{sc}}, func(l store.Loaded) (store.Changes, error) {
		rec := l.Scopes[sc.ID()]
		rec.State, rec.Forgotten = lease.Blocked, true
		ch, _ := lease.RestoreLease(leaseFacts(l), reconcilePolicy(), lease.Case{Scope: rec}, lease.LostLease{Node: node, Lease: "L1", Epoch: 1})
		return store.Changes{Scopes: []lease.Record{*ch.Scope}, Leases: ch.Leases}, nil
	}))
}

func testGoneMachinesArePruned(t *testing.T, b *Bench) {
	requireDataLosses(t, b) // a store that was written for 0.3 may keep all machines
	acme := []string{"acme"}
	for _, name := range []string{"blocking", "killed", "reported", "reported-long-ago", "stopped"} {
		b.seeMachine(t, name, time.Hour)
	}
	for name, c := range map[string]store.Certificate{"valid": b.newCertificate("ca", 0), "without-certificate": {}} {
		_, err := b.Store.SeeNode(t.Context(), store.Visit{Node: name, Tenants: acme, Certificate: c})
		require.NoError(t, err)
	}
	b.leaveUnsettledLease(t, "blocking")
	b.openSession(t, "killed", MaxTTL)
	b.endSessionOfMachine(t, b.openSession(t, "reported", MaxTTL))
	b.endSessionOfMachine(t, b.openSession(t, "stopped", MaxTTL))
	require.NoError(t, b.Store.NodeReported(t.Context(), "reported", acme, b.Start.Now))
	require.NoError(t, b.Store.NodeReported(t.Context(), "reported-long-ago", acme, b.Start.Now))

	require.Len(t, b.pruneMachines(t, 0, 0), 7, "0 keeps them all")
	require.Len(t, b.pruneMachines(t, time.Hour, 0), 7, "their last visit is recent")
	require.Equal(t, []string{"blocking", "killed", "reported", "valid", "without-certificate"}, b.pruneMachines(t, -time.Hour, 0))

	back, err := b.Store.SeeNode(t.Context(), store.Visit{Node: "stopped", Tenants: acme, Certificate: b.newCertificate("ca", 0), Enrolled: true})
	require.NoError(t, err)
	require.Empty(t, back.Refuses(back.Certificate))
}

func testOldRemovalsArePruned(t *testing.T, b *Bench) {
	requireDataLosses(t, b)

	const expiredAtOnce = -time.Hour // as a life: nothing that was issued before the decision is valid
	decide := func(name string, life time.Duration, to store.NodeState) {
		b.seeMachine(t, name, life)
		change := store.NodeChange{Name: name, Tenants: []string{"acme"}, From: store.NodeAdmitted, To: to, By: "person:sre", Reason: "gone"}
		require.NoError(t, b.Store.ChangeNode(t.Context(), change))
	}
	decide("long-life", time.Hour, store.NodeRemoved)
	decide("removed", expiredAtOnce, store.NodeRemoved)
	decide("revoked", expiredAtOnce, store.NodeRevoked)
	decide("with-session", expiredAtOnce, store.NodeRemoved)
	b.endSessionOfMachine(t, b.openSession(t, "with-session", MaxTTL))

	require.Len(t, b.pruneMachines(t, -time.Hour, 0), 4, "0 keeps them all")
	require.Len(t, b.pruneMachines(t, -time.Hour, time.Hour), 4, "a renewed certificate may be valid")
	require.Equal(t, []string{"long-life", "revoked", "with-session"}, b.pruneMachines(t, -time.Hour, -time.Hour))
}

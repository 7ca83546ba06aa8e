package sidecartest

import (
	"context"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
)

func (a *Authority) operator(name string) Operator {
	return Operator{T: a.t, Replica: a.replica.Replica, Name: name}
}

// AsOperator calls f with the lock of the replica held.
func (a *Authority) AsOperator(f func(Operator)) { a.update(func() { f(a.operator("test")) }) }

// ForceRelease revokes the leases of a scope in the name of an operator.
func (a *Authority) ForceRelease(s scope.Scope, operator, reason string) {
	a.update(func() { a.operator(operator).ForceRelease(s, reason) })
}

// Reopen opens a blocked scope, and records its unknown effects as failed.
func (a *Authority) Reopen(s scope.Scope) {
	a.AsOperator(func(o Operator) { o.Reopen(s, effect.Failed) })
}

// expiry is a time after which the leases of a silent node have expired, under every lock delay.
func (a *Authority) expiry() time.Duration {
	return a.ttl + a.cfg.Timing.LockDelay + lease.DefaultBudget().LockDelay
}

// advance moves the clock of the authority, renews the given sessions, and sweeps.
func (a *Authority) advance(d time.Duration, alive ...lease.Beat) {
	ctx := context.Background()
	a.time.Advance(d)
	for _, beat := range alive {
		_, _, err := a.replica.Nodes.Heartbeat(ctx, inmemory.Caller{}, beat, 0)
		require.NoError(a.t, err)
	}
	a.replica.Sweep(ctx)
}

// ExpireSession lets the session of the node expire, and a short-lived process of the same node
// replace it. The node then registers a new session.
func (a *Authority) ExpireSession() {
	a.onOtherNode(func(other session) {
		a.closeConn()
		a.advance(a.expiry(), other.beat)
		replacement := a.openSession(thisNode)
		defer replacement.conn.Close()
		replacement.send(node.Command{Close: true})
	})
}

// RevokeSession revokes the node and admits it again. It registers a new session before the ttl of
// the former one has passed.
func (a *Authority) RevokeSession() {
	a.update(func() {
		a.closeConn()
		ctx := context.Background()
		admin := inmemory.Admin("test")
		decision := inmemory.NodeDecision{Node: thisNode, Reason: "test"}
		_, err := a.replica.Operators.RevokeNode(ctx, admin, decision)
		require.NoError(a.t, err)
		require.NoError(a.t, a.replica.Operators.RestoreNode(ctx, admin, decision))
	})
}

// Backup is a copy of the database of an Authority.
type Backup struct {
	// Restore loses all later commits. The authority notices that, raises its generation, and
	// begins no new execution until EndRestorePause.
	Restore func()
	// RestoreUnnoticed also restarts the replica without a restore marker, so it notices nothing.
	RestoreUnnoticed func()
}

// TakeBackup copies the database.
func (a *Authority) TakeBackup() Backup {
	db := a.cfg.Database
	// A replica that finds the recent row of another one at its start does not raise the generation.
	a.update(func() { a.replica.Sweep(context.Background()) })
	snapshot := db.Snapshot()
	return Backup{
		Restore: func() {
			a.update(func() {
				a.closeConn()
				db.Restore(snapshot, "failover")
				a.replica.Sweep(context.Background())
				a.advance(0, a.session) // a node without a keeper does not renew its restored session
			})
		},
		RestoreUnnoticed: func() {
			a.update(func() {
				a.closeConn()
				a.replica.Kill()
				db.Restore(snapshot, "file-copy")
				a.startReplica()
			})
		},
	}
}

// EndRestorePause lets the pause after a restore pass, while both nodes renew their sessions.
func (a *Authority) EndRestorePause() {
	a.onOtherNode(func(other session) { a.advance(a.replica.History().Pause, a.session, other.beat) })
}

package sidecartest

import (
	"context"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/policy"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// otherHolder is the job that holds scopes on the other node.
var otherHolder = lease.Holder{Kind: lease.HolderDeployment, ID: "web-42"}

// session sends the commands of a node that has no sidecar. Use it under the lock of the replica.
type session struct {
	a    *Authority
	conn *nodetest.Conn
	beat lease.Beat
}

// openSession opens or resumes a session. The caller closes its connection.
func (a *Authority) openSession(name string) session {
	r := node.Registration{Nonce: "scripted", BootID: "boot", TTL: a.ttl}
	conn, registered, err := nodetest.Connect(context.Background(), a.replica.Replica, nodetest.Peer{Node: name, Tenants: tenants}, r)
	require.NoError(a.t, err)
	return session{a, conn, lease.Beat{Session: registered.Session, Nonce: r.Nonce}}
}

func (s session) send(cmd node.Command) lease.Answer {
	cmd.ID = s.a.replica.NewID()
	cmd.Session = s.beat.Session
	cmd.Nonce = s.beat.Nonce
	s.a.time.Advance(time.Millisecond)
	response, err := s.conn.Do(context.Background(), cmd)
	Operator{T: s.a.t}.requireAccepted(response, false, err)
	return response
}

// enqueue requests a scope, and does not claim the grant.
func (s session) enqueue(on scope.Scope, holder lease.Holder, mode lease.Mode) lease.Answer {
	wanted := []node.LeaseRequest{{Scope: on, Lease: s.a.replica.NewID()}}
	return s.send(node.Command{Acquire: &node.AcquireCommand{LeaseRequests: wanted, Holder: holder, Wait: time.Hour, Mode: mode}})
}

// acquire acquires and claims a free scope.
func (s session) acquire(on scope.Scope) *lease.Lease {
	granted := s.enqueue(on, otherHolder, "")
	require.Equal(s.a.t, lease.Acquired, granted.Code, "%s is not free", on)
	return s.send(node.Command{Claim: &node.LeaseRef{Scope: on, Lease: granted.Lease.ID, Epoch: uint64(granted.Epoch)}}).Lease
}

// onOtherNode runs f and a sweep under the lock, so the node under test sees only the result.
func (a *Authority) onOtherNode(f func(session)) {
	a.update(func() {
		other := a.openSession(otherNode)
		defer other.conn.Close()
		f(other)
		a.replica.Sweep(context.Background())
	})
}

// Occupy acquires a free scope for deployment:web-42 on node-b.
func (a *Authority) Occupy(s scope.Scope) *lease.Summary {
	var l *lease.Lease
	a.onOtherNode(func(other session) { l = other.acquire(s) })
	return &lease.Summary{Scope: s, Lease: l.ID, Holder: l.Holder, Node: l.Node, Epoch: l.Epoch, State: l.State, Alive: true}
}

// Vacate releases the lease of Occupy.
func (a *Authority) Vacate(s scope.Scope) {
	a.onOtherNode(func(other session) {
		l := a.operator("test").ListLeases(s)[0]
		ref := node.LeaseRef{Scope: s, Lease: l.ID, Epoch: uint64(l.Epoch)}
		other.send(node.Command{Release: &node.ReleaseCommand{LeaseRef: ref, Why: lease.Released}})
	})
}

// Block blocks a scope that is free or occupied: node-b holds it, reports these effects, and closes
// its session without a release.
func (a *Authority) Block(s scope.Scope, effects ...effect.Effect) {
	a.onOtherNode(func(other session) {
		if len(a.operator("test").ListLeases(s)) == 0 {
			other.acquire(s)
		}
		l := a.operator("test").ListLeases(s)[0]
		beat := node.Beat{Beat: other.beat}
		for _, e := range effects {
			e.Scope = s
			e.Lease = l.ID
			e.Epoch = l.Epoch
			beat.Effects = append(beat.Effects, e)
		}
		response, err := other.conn.Heartbeat(context.Background(), beat)
		require.NoError(a.t, err)
		require.Equal(a.t, len(effects) > 0, response.Taken, "the effects are malformed")
		other.send(node.Command{Close: true})
	})
}

// Enqueue lets a run on node-b wait for a scope. Mode cancel-previous asks the holder to stop, and
// mode latest replaces the waiting requests of that mode.
func (a *Authority) Enqueue(s scope.Scope, run string, mode lease.Mode) {
	a.onOtherNode(func(other session) { other.enqueue(s, lease.Holder{Kind: lease.HolderRun, ID: run}, mode) })
}

// Supersede asks for a held scope with the mode cancel-previous.
func (a *Authority) Supersede(s scope.Scope) {
	a.onOtherNode(func(other session) { other.enqueue(s, otherHolder, lease.ModeCancelPrevious) })
}

// Preempt supersedes the holder of a scope, and lets its lease drain and end before the node hears
// of it. Under the policy lease.FreeAfter deployment:web-42 on node-b then holds the scope.
func (a *Authority) Preempt(s scope.Scope) {
	a.onOtherNode(func(other session) {
		other.enqueue(s, otherHolder, lease.ModeCancelPrevious)
		a.advance(policy.DefaultSupersedeTimeout, a.session, other.beat)
		a.advance(a.expiry(), other.beat)
	})
}

// ExpireLeases lets all leases of the node expire at the authority before the node notices, as after
// a suspend of its machine. Under the policy lease.FreeAfter node-b then acquires the given scopes.
func (a *Authority) ExpireLeases(thenOccupy ...scope.Scope) {
	a.onOtherNode(func(other session) {
		a.advance(a.expiry(), other.beat)
		for _, s := range thenOccupy {
			other.acquire(s)
		}
	})
}

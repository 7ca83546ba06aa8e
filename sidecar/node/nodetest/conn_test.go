package nodetest_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/clock/clocktest"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/shared/scope"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

func newConfig() inmemory.Config {
	clk := clocktest.New(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
	return inmemory.Config{Clock: clk, Database: inmemory.NewDatabase(inmemory.DatabaseConfig{Now: clk.Now})}
}

func startReplica(t *testing.T, cfg inmemory.Config) *inmemory.Replica {
	r, err := inmemory.New(cfg)
	require.NoError(t, err)
	require.NoError(t, r.Start(t.Context()))
	return r
}

// connectedNode is a node with what the replica has told it.
type connectedNode struct {
	*nodetest.Conn
	at      *inmemory.Replica
	session string
	nudged  lease.SetVersion
	dropped bool
}

func (c *connectedNode) registerNode(t *testing.T, name string) error {
	conn, registered, err := nodetest.Connect(t.Context(), c.at, nodetest.Peer{
		Node:    name,
		Tenants: []string{"acme"},
		Nudged:  func(v lease.SetVersion) { c.nudged = v },
		Dropped: func() { c.dropped = true },
	}, node.Registration{Nonce: "nonce", BootID: "boot", TTL: 15 * time.Second})
	c.Conn = conn
	c.session = registered.Session
	return err
}

func connectNode(t *testing.T, r *inmemory.Replica, name string) *connectedNode {
	c := &connectedNode{at: r}
	require.NoError(t, c.registerNode(t, name))
	return c
}

func (c *connectedNode) runCommand(t *testing.T, cmd node.Command) lease.Answer {
	cmd.ID = c.at.NewID()
	cmd.Session = c.session
	cmd.Nonce = "nonce"
	a, err := c.Do(t.Context(), cmd)
	require.NoError(t, err)
	return a
}

func (c *connectedNode) acquireScope(t *testing.T, request string) lease.Answer {
	sc, err := scope.Parse("acme/environment:billing")
	require.NoError(t, err)
	return c.runCommand(t, node.Command{Acquire: &node.AcquireCommand{
		Request:       request,
		Holder:        lease.Holder{Kind: lease.HolderRun, ID: "job"},
		Wait:          time.Minute,
		LeaseRequests: []node.LeaseRequest{{Scope: sc, Lease: c.at.NewID()}},
	}})
}

func TestAWaiterIsNudgedAndFindsItsGrantInTheSet(t *testing.T) {
	cfg := newConfig()
	far := startReplica(t, cfg)
	cfg.Elsewhere = far.Nudge
	holder, waiter := connectNode(t, startReplica(t, cfg), "holder"), connectNode(t, far, "waiter")
	held, request := holder.acquireScope(t, far.NewID()).Lease, far.NewID()
	waiter.acquireScope(t, request)
	position, err := waiter.Waiting(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, "holder", position.HeldBy.Node)

	ref := node.LeaseRef{Scope: held.Scope, Lease: held.ID, Epoch: uint64(held.Epoch)}
	holder.runCommand(t, node.Command{Release: &node.ReleaseCommand{LeaseRef: ref, Why: lease.Released}})
	set, err := waiter.FetchSet(t.Context(), waiter.session, "nonce", nil, []string{request})
	require.NoError(t, err)
	require.Equal(t, set.Version, waiter.nudged)
	require.Greater(t, set.Leases[0].Epoch, held.Epoch)
	require.Negative(t, set.Leases[0].OwnRemaining)
	require.True(t, set.Leases[0].ClaimBy.After(set.Leases[0].AcquiredAt))
}

func TestAConnectionSpeaksForItsOwnSessionOnly(t *testing.T) {
	r := startReplica(t, newConfig())
	one, other := connectNode(t, r, "one"), connectNode(t, r, "other")
	_, err := one.Do(t.Context(), node.Command{ID: r.NewID(), Session: other.session, Nonce: "nonce", Close: true})
	require.ErrorAs(t, err, new(*node.MalformedError))
}

func TestNoSetComesFromAnotherTimelineBeforeTheGenerationHasRisen(t *testing.T) {
	cfg := newConfig()
	c := connectNode(t, startReplica(t, cfg), "holder")
	c.acquireScope(t, c.at.NewID())
	cfg.Database.Restore(cfg.Database.Snapshot(), "failover") // it has every commit of this replica
	_, err := c.FetchSet(t.Context(), c.session, "nonce", nil, nil)
	require.ErrorContains(t, err, "before the generation rose")
}

func TestTheReplicaEndsAConnection(t *testing.T) {
	cfg := newConfig()
	r := startReplica(t, cfg)
	revoked, restored := connectNode(t, r, "revoked"), connectNode(t, r, "restored")
	_, err := r.Operators.RevokeNode(t.Context(), inmemory.Admin("ada"), inmemory.NodeDecision{Node: "revoked", Reason: "stolen"})
	require.NoError(t, err)
	r.Sweep(t.Context())
	require.True(t, revoked.dropped)
	require.ErrorAs(t, revoked.registerNode(t, "revoked"), new(*nodetest.RefusedError))

	cfg.Database.Restore(cfg.Database.Snapshot(), "dump")
	r.Sweep(t.Context())
	_, err = restored.Heartbeat(t.Context(), node.Beat{Session: restored.session, Nonce: "nonce"})
	require.ErrorIs(t, err, nodetest.ErrClosed)
	require.True(t, restored.dropped)
}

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

func config() inmemory.Config {
	clk := clocktest.New(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC))
	return inmemory.Config{Clock: clk, Database: inmemory.NewDatabase(inmemory.DatabaseConfig{Now: clk.Now})}
}

func start(t *testing.T, cfg inmemory.Config) *inmemory.Replica {
	r, err := inmemory.New(cfg)
	require.NoError(t, err)
	require.NoError(t, r.Start(t.Context()))
	return r
}

// connected is a node with what the replica has told it.
type connected struct {
	*nodetest.Conn
	at      *inmemory.Replica
	session string
	nudged  lease.SetVersion
	dropped bool
}

func (c *connected) connect(t *testing.T, name string) error {
	conn, registered, err := nodetest.Connect(t.Context(), c.at, nodetest.Peer{
		Node: name, Tenants: []string{"acme"}, Nudged: func(v lease.SetVersion) { c.nudged = v }, Dropped: func() { c.dropped = true },
	}, node.Registration{Nonce: "nonce", BootID: "boot", TTL: 15 * time.Second})
	c.Conn, c.session = conn, registered.Session
	return err
}

func connect(t *testing.T, r *inmemory.Replica, name string) *connected {
	c := &connected{at: r}
	require.NoError(t, c.connect(t, name))
	return c
}

func (c *connected) do(t *testing.T, cmd node.Command) lease.Answer {
	cmd.ID, cmd.Session, cmd.Nonce = c.at.NewID(), c.session, "nonce"
	a, err := c.Do(t.Context(), cmd)
	require.NoError(t, err)
	return a
}

func (c *connected) acquire(t *testing.T, request string) lease.Answer {
	sc, err := scope.Parse("acme/environment:billing")
	require.NoError(t, err)
	return c.do(t, node.Command{Acquire: &node.AcquireCommand{
		Request: request, Holder: lease.Holder{Kind: lease.HolderRun, ID: "job"}, Wait: time.Minute,
		Asks: []node.LeaseAsk{{Ask: node.Ask{Scope: sc}, Lease: c.at.NewID()}},
	}})
}

func TestAWaiterIsNudgedAndFindsItsGrantInTheSet(t *testing.T) {
	cfg := config()
	far := start(t, cfg)
	cfg.Elsewhere = far.Nudge
	holder, waiter := connect(t, start(t, cfg), "holder"), connect(t, far, "waiter")
	held, request := holder.acquire(t, far.NewID()).Lease, far.NewID()
	waiter.acquire(t, request)
	position, err := waiter.Waiting(t.Context(), request)
	require.NoError(t, err)
	require.Equal(t, "holder", position.HeldBy.Node)

	ref := node.LeaseRef{Scope: held.Scope, Lease: held.ID, Epoch: uint64(held.Epoch)}
	holder.do(t, node.Command{Release: &node.ReleaseCommand{LeaseRef: ref, Why: lease.Released}})
	set, err := waiter.FetchSet(t.Context(), waiter.session, "nonce", nil, []string{request})
	require.NoError(t, err)
	require.Equal(t, set.Version, waiter.nudged)
	require.Greater(t, set.Leases[0].Epoch, held.Epoch)
	require.Negative(t, set.Leases[0].OwnRemaining)
	require.True(t, set.Leases[0].ClaimBy.After(set.Leases[0].AcquiredAt))
}

func TestAConnectionSpeaksForItsOwnSessionOnly(t *testing.T) {
	r := start(t, config())
	one, other := connect(t, r, "one"), connect(t, r, "other")
	_, err := one.Do(t.Context(), node.Command{ID: r.NewID(), Session: other.session, Nonce: "nonce", Close: true})
	require.ErrorAs(t, err, new(*node.MalformedError))
}

func TestNoSetComesFromAnotherTimelineBeforeTheGenerationHasRisen(t *testing.T) {
	cfg := config()
	c := connect(t, start(t, cfg), "holder")
	c.acquire(t, c.at.NewID())
	cfg.Database.Restore(cfg.Database.Snapshot(), "failover") // it has every commit of this replica
	_, err := c.FetchSet(t.Context(), c.session, "nonce", nil, nil)
	require.ErrorContains(t, err, "before the generation rose")
}

func TestTheReplicaEndsAConnection(t *testing.T) {
	cfg := config()
	r := start(t, cfg)
	revoked, restored := connect(t, r, "revoked"), connect(t, r, "restored")
	_, err := r.People.RevokeNode(t.Context(), inmemory.Admin("ada"), inmemory.NodeDecision{Node: "revoked", Reason: "stolen"})
	require.NoError(t, err)
	r.Sweep(t.Context())
	require.True(t, revoked.dropped)
	require.ErrorAs(t, revoked.connect(t, "revoked"), new(*nodetest.RefusedError))

	cfg.Database.Restore(cfg.Database.Snapshot(), "dump")
	r.Sweep(t.Context())
	_, err = restored.Heartbeat(t.Context(), node.Beat{Beat: lease.Beat{Session: restored.session, Nonce: "nonce"}})
	require.ErrorIs(t, err, nodetest.ErrClosed)
	require.True(t, restored.dropped)
}

package clienttest

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/egress/proxy"
	"github.com/forgeyard/concurrency/sidecar/internal/pipe"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// settleTimeout is the default of a real sidecar.
const settleTimeout = 30 * time.Second

// Node is a machine with a sidecar. It has the default timing (lease.DefaultBudget).
type Node struct {
	t          *testing.T
	machine    *machine
	link       *sidecartest.Link
	local, web *pipe.Listener // of the local API and the proxy
}

// Node returns the node of that name. The first call starts and registers it.
func (c *Cluster) Node(name string) *Node {
	c.t.Helper()
	if n := c.nodes[name]; n != nil {
		return n
	}
	m := newMachine()
	n := &Node{t: c.t, machine: m, link: sidecartest.NewLink(&c.replica, m, m.awaitThaw), local: pipe.Listen(m.awaitThaw), web: pipe.Listen(m.awaitThaw)}
	c.nodes[name] = n
	n.startSidecar(name, c)
	return n
}

func (n *Node) startSidecar(name string, c *Cluster) {
	t, budget := n.t, lease.DefaultBudget()
	log := zaptest.NewLogger(t, zaptest.Level(zap.WarnLevel)).Named(name)
	parts := sidecartest.Open(t, sidecartest.Machine{
		Node: name, Dir: t.TempDir(), Clock: n.machine, Log: log, Authority: n.link, Budget: budget, Grace: c.cfg.Grace, SettleTimeout: settleTimeout,
	})
	t.Cleanup(parts.Close)
	web, err := proxy.New(proxy.Config{
		Node: name, Providers: c.providers.list, Dial: c.providers.dial, Gate: parts.Gate, Journal: parts.Journal, Confirmer: parts.Keeper,
		Clock: n.machine, Log: log, Registerer: prometheus.NewRegistry(), TTL: budget.TTL,
	})
	require.NoError(t, err)
	api := parts.LocalAPI(web.BaseURLs, func(ownership.Key) map[string]string { return nil })
	peer := nodetest.Peer{Node: name, Tenants: c.cfg.Tenants, Nudged: parts.Keeper.Nudged, Woken: api.Wake}

	runUntilCleanup(t, func(ctx context.Context) error { return parts.Keeper.Run(ctx, n.link) })
	runUntilCleanup(t, func(ctx context.Context) error {
		n.link.Run(ctx, parts.Keeper, peer)
		return nil
	})
	runUntilCleanup(t, parts.Attempts.Run)
	runUntilCleanup(t, func(ctx context.Context) error { return web.Serve(ctx, n.web) })
	runUntilCleanup(t, func(ctx context.Context) error { return api.Serve(ctx, n.local) })
	t.Cleanup(n.Thaw)
	synctest.Wait()
}

// Client returns a new client of the sidecar. Close it to end its holds as the death of a controller
// does.
func (n *Node) Client() *client.Client {
	n.t.Helper()
	c, err := client.Dialer{Sidecar: n.local.Dial, Proxy: n.web.Dial, Clock: n.machine}.Dial()
	require.NoError(n.t, err)
	n.t.Cleanup(func() {
		n.Thaw()
		c.Close()
	})
	return c
}

// Disconnect cuts the node off from the authority. Its holds become uncertain, and are lost at their
// deadline, or at the end of their grace.
func (n *Node) Disconnect() { runWhenIdle(func() { n.link.SetSilent(true) }) }

// Reconnect ends a Disconnect.
func (n *Node) Reconnect() { runWhenIdle(func() { n.link.SetSilent(false) }) }

// Freeze stops the sidecar and the client library, as a paused machine does. The context of a hold
// does not end, and calls of a client block. The goroutines of the controller go on, so they act
// like one that has not noticed the pause yet.
func (n *Node) Freeze() { runWhenIdle(func() { n.machine.setFrozen(true) }) }

// Thaw ends a Freeze.
func (n *Node) Thaw() { runWhenIdle(func() { n.machine.setFrozen(false) }) }

// runWhenIdle makes a change while all other goroutines are blocked, and waits for their reaction.
func runWhenIdle(change func()) {
	synctest.Wait()
	change()
	synctest.Wait()
}

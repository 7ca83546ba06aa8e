package clienttest

import (
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"

	"github.com/forgeyard/concurrency/sidecar/client"
	"github.com/forgeyard/concurrency/sidecar/internal/pipe"
	"github.com/forgeyard/concurrency/sidecar/internal/sidecartest"
)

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

package machine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

var errUnreachable = errors.New("the authority is unreachable")

// connection carries messages between a process and a replica. What is on its way to the replica still
// arrives after the process has given the connection up.
type connection struct {
	*uplink
	replica     *site.Replica
	conn        *nodetest.Conn // the end at the replica, once it has accepted the registration
	phase       phase
	lastArrival time.Duration
}

type phase int

const (
	registering phase = iota
	joining           // the session is being stored
	joined
	ended
)

// toReplica sends a request. serve runs at the replica, and returns what the process does with the response.
func (c *connection) toReplica(serve func(context.Context) func()) {
	takes, ok := c.network.drawDelivery(up)
	if !ok {
		c.scheduleDisconnect()
		return
	}
	c.deliverToReplica(takes, serve)
	if c.phase == joined && c.network.shouldRepeat() {
		c.deliverToReplica(takes+c.network.repeatAfter, serve)
	}
	c.survivesWrite()
}

func (c *connection) deliverToReplica(after time.Duration, serve func(context.Context) func()) {
	c.lastArrival = max(c.lastArrival, c.agenda.Now()+after)
	c.agenda.After(after, func() {
		if !c.replica.Up() {
			c.toProcess(c.end)
			return
		}
		c.replica.Serve(func(ctx context.Context) {
			answered := serve(ctx)
			if c.replica.Up() {
				c.toProcess(answered)
			} else {
				c.toProcess(c.end)
			}
		})
	})
}

func (c *connection) toProcess(deliver func()) {
	takes, ok := c.network.drawDelivery(down)
	if !ok {
		c.scheduleDisconnect()
		return
	}
	c.After(takes, func() {
		if c.phase != ended {
			deliver()
		}
	})
}

// scheduleDisconnect ends a connection that has lost a message.
func (c *connection) scheduleDisconnect() { c.After(c.dice.UpTo(c.responseTimeout()), c.end) }

func (c *connection) end() {
	if was := c.phase; was != ended {
		c.close()
		c.onDisconnected(was)
	}
}

func (c *connection) close() {
	c.phase = ended
	c.agenda.After(c.lastArrival-c.agenda.Now()+time.Second, func() {
		if c.conn != nil {
			c.conn.Close()
		}
	})
}

// peer is the process as the replica sees it.
func (c *connection) peer() nodetest.Peer {
	peer := nodetest.Peer{
		Node: c.settings.Name, Tenants: []string{site.Tenant}, Inspect: c.inspect, ResetHooks: c.listDeclaredHooks(),
		Nudged:  func(v lease.SetVersion) { c.toProcess(func() { c.handleEvent(node.Nudged{Version: v}) }) },
		Dropped: func() { c.toProcess(c.end) },
	}
	if !c.settings.Claims {
		peer.News = func(news node.News) { c.toProcess(func() { c.handleEvent(news) }) }
	}
	return peer
}

// inspect tells the authority, after a restore, which effects have no outcome.
func (c *connection) inspect(inmemory.Question) (inmemory.Report, error) {
	if _, ok := c.network.drawDelivery(down); !ok || c.phase == ended || c.Still() > 0 {
		return inmemory.Report{}, errUnreachable
	}
	if c.name != c.settings.Name { // a clone speaks for the node, without the files of the original
		c.judge.Wiped(c.settings.Name, judge.Cache|judge.Journal)
	}
	uncovered := func(cover node.Cover) bool { return cover.Journal != c.disk.journal.id }
	return inmemory.Report{
		Node: c.settings.Name, Effects: c.journal.listEffects(func(e *entry) bool { return !e.isSettled() }),
		Complete: c.node.Status().KnowsWhatIsLeft(c.clocks.Boot(), c.process.budget) && !slices.ContainsFunc(c.disk.cache.Covers, uncovered),
	}, nil
}

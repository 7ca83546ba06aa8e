package crowd

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/transport/identity"
)

// atOnce is how many nodes connect or work at the same time.
const atOnce = 200

// Config of a Crowd.
type Config struct {
	Prefix        string // of the names of the nodes; empty: runner
	Nodes         int
	TTL, Interval time.Duration
}

// Crowd is nodes of the tenant acme that renew their sessions.
type Crowd struct {
	Nodes           []*Node
	Renewed, Failed atomic.Int64 // heartbeats

	mu     sync.Mutex
	delays []time.Duration
}

// Gather connects the nodes to a served authority. They renew until ctx is done.
func Gather(ctx context.Context, a *cluster.Authority, cfg Config) (*Crowd, error) {
	c := &Crowd{Nodes: make([]*Node, cfg.Nodes)}
	return c, c.Each(func(i int, _ *Node) (err error) {
		c.Nodes[i], err = joinNode(ctx, a, fmt.Sprintf("%s-%05d", cmp.Or(cfg.Prefix, "runner"), i), cfg)
		if err == nil {
			go c.renewPeriodically(ctx, c.Nodes[i], cfg.Interval)
		}
		return err
	})
}

func joinNode(ctx context.Context, a *cluster.Authority, name string, cfg Config) (*Node, error) {
	dir, err := os.MkdirTemp("", "crowd-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)
	certFile, keyFile, err := a.Certify(name, dir)
	if err != nil {
		return nil, err
	}
	cert, err := identity.LoadPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	roots, err := identity.LoadPool(a.CA)
	if err != nil {
		return nil, err
	}
	return connectNode(ctx, name, a.Nodes, identity.ClientTLS(&cert, roots, "localhost"), cfg)
}

// renewPeriodically keeps the phase of the node. Otherwise one pause of this process would make all nodes that were
// due in it renew at the same instant for ever, which separate machines do not.
func (c *Crowd) renewPeriodically(ctx context.Context, n *Node, interval time.Duration) {
	defer n.Vanish()
	for next := time.Now().Add(rand.N(interval)); clock.Wait(ctx, clock.System(), time.Until(next)) == nil; {
		began := time.Now()
		next = next.Add(began.Sub(next).Truncate(interval) + interval)
		if n.Renew() == nil {
			c.Renewed.Add(1)
		} else {
			c.Failed.Add(1)
		}
		c.mu.Lock()
		c.delays = append(c.delays, time.Since(began))
		c.mu.Unlock()
	}
}

// TakeDelays returns how long each heartbeat since the last call has taken.
func (c *Crowd) TakeDelays() (delays []time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delays, c.delays = c.delays, nil
	return delays
}

// Each calls f for every node, for several at a time. It returns the first error.
func (c *Crowd) Each(f func(i int, n *Node) error) error {
	var group errgroup.Group
	group.SetLimit(atOnce)
	for i := range c.Nodes {
		group.Go(func() error { return f(i, c.Nodes[i]) })
	}
	return group.Wait()
}

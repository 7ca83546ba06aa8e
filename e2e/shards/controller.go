package shards

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/cluster"
	"github.com/forgeyard/concurrency/e2e/internal/poll"
)

// The figures of the guide's controller.
const (
	Replicas = 3
	Count    = 200

	retryPause = time.Second // covers the first pauses of Lead
)

const (
	waitTimeout  = 2 * time.Minute
	pollInterval = 50 * time.Millisecond
)

// System is what gives the replicas their locks.
type System interface {
	// StartReplica starts the process of a replica, and whatever else its machine lacks.
	StartReplica(ctx context.Context, replica int, providerURL string) (*cluster.Process, error)
	// KillMachine kills all that runs beside the process of a replica.
	KillMachine(replica int) error
	// Rebalances reports whether the preferred replica of a shard takes it back.
	Rebalances() bool
}

// Controller is the replicas and their provider.
type Controller struct {
	system   System
	provider *provider
	replicas [Replicas]*cluster.Process
}

// Start returns when every shard is served. The caller must call Close, unless there is an error.
func Start(ctx context.Context, system System) (*Controller, error) {
	c := &Controller{system: system, provider: startProvider()}
	if err := c.startAll(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close kills the replicas.
func (c *Controller) Close() {
	for _, p := range c.replicas {
		if p != nil {
			p.Kill()
		}
	}
	c.provider.stopServer()
}

func (c *Controller) startAll(ctx context.Context) error {
	for replica := range Replicas {
		if err := c.startReplica(ctx, replica); err != nil {
			return err
		}
	}
	return c.awaitSteadyState(ctx)
}

func (c *Controller) startReplica(ctx context.Context, replica int) error {
	p, err := c.system.StartReplica(ctx, replica, c.provider.servers[replica].URL)
	if err != nil {
		return fmt.Errorf("start replica %d: %w", replica, err)
	}
	c.replicas[replica] = p
	return nil
}

// awaitSteadyState waits until all replicas that have just started or woken have asked for their shards.
func (c *Controller) awaitSteadyState(ctx context.Context) error {
	if c.system.Rebalances() {
		err := c.awaitEachShard(ctx, "served by its preferred replica", func(shard int, o owner) bool {
			return o.replica == shard%Replicas
		})
		if err != nil {
			return err
		}
	}
	return c.awaitPass(ctx)
}

// awaitPass waits for one more write to each shard, after the standbys had time to retry.
func (c *Controller) awaitPass(ctx context.Context) error {
	from := time.Now().Add(retryPause)
	return c.awaitEachShard(ctx, "written to", func(_ int, o owner) bool { return o.lastWrite.After(from) })
}

func (c *Controller) awaitEachShard(ctx context.Context, what string, isDone func(shard int, o owner) bool) error {
	var left []int
	poll.Until(waitTimeout, pollInterval, func() bool {
		left = nil
		for shard, o := range c.provider.listOwners() {
			if !isDone(shard, o) {
				left = append(left, shard)
			}
		}
		return len(left) == 0 || ctx.Err() != nil
	})
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if len(left) > 0 {
		return fmt.Errorf("%d shards were not %s within %s, such as shard %d", len(left), what, waitTimeout, left[0])
	}
	return nil
}

func (c *Controller) findBusiestReplica() int {
	counts := c.provider.countShards()
	return slices.Index(counts[:], slices.Max(counts[:]))
}

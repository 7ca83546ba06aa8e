package shards

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Result is what the provider has seen of the faults. Each duration lasts from the fault until standbys have
// written to all shards of the replica.
type Result struct {
	Killed      time.Duration
	Frozen      time.Duration
	DeadMachine time.Duration
	Stopped     time.Duration // the slowest of the restarts

	StaleWrites int
	Shards      [Replicas]int // of each replica, after the last fault
}

// fault takes a replica out of service, and brings it back.
type fault struct {
	begin func(replica int) error
	end   func(ctx context.Context, replica int) error
}

// RunFaults is RunSilences followed by RunExits.
func (c *Controller) RunFaults(ctx context.Context) (r Result, err error) {
	if err := c.RunSilences(ctx, &r); err != nil {
		return r, err
	}
	err = c.RunExits(ctx, &r)
	return r, err
}

// RunSilences causes the faults that only a timeout can detect, and records them in r. It freezes a replica, and
// kills a machine. Each time it picks the replica with the most shards.
func (c *Controller) RunSilences(ctx context.Context, r *Result) (err error) {
	r.Frozen, err = c.measureTakeover(ctx, c.findBusiestReplica(), fault{begin: c.freezeReplica, end: c.wakeReplica})
	if err != nil {
		return fmt.Errorf("freeze a replica: %w", err)
	}
	r.DeadMachine, err = c.measureTakeover(ctx, c.findBusiestReplica(), fault{begin: c.killMachine, end: c.startReplica})
	if err != nil {
		return fmt.Errorf("kill a machine: %w", err)
	}
	c.recordCounts(r)
	return nil
}

// RunExits kills the replica with the most shards, and then restarts all replicas in turn. It records that in r.
func (c *Controller) RunExits(ctx context.Context, r *Result) (err error) {
	r.Killed, err = c.measureTakeover(ctx, c.findBusiestReplica(), fault{begin: c.killReplica, end: c.startReplica})
	if err != nil {
		return fmt.Errorf("kill a replica: %w", err)
	}
	for replica := range Replicas {
		took, err := c.measureTakeover(ctx, replica, fault{begin: c.stopReplica, end: c.startReplica})
		if err != nil {
			return fmt.Errorf("restart replica %d: %w", replica, err)
		}
		r.Stopped = max(r.Stopped, took)
	}
	c.recordCounts(r)
	return nil
}

func (c *Controller) recordCounts(r *Result) {
	r.StaleWrites = c.provider.countStaleWrites()
	r.Shards = c.provider.countShards()
}

// measureTakeover returns when the replica is back in service.
func (c *Controller) measureTakeover(ctx context.Context, replica int, f fault) (took time.Duration, err error) {
	before := c.provider.listOwners()
	began := time.Now()
	if err := f.begin(replica); err != nil {
		return 0, err
	}
	err = c.awaitEachShard(ctx, "taken over", func(_ int, o owner) bool { return o.replica != replica })
	if err != nil {
		return 0, err
	}
	for shard, o := range c.provider.listOwners() {
		if before[shard].replica == replica {
			took = max(took, o.firstWrite.Sub(began))
		}
	}
	if err := f.end(ctx, replica); err != nil {
		return 0, err
	}
	return took, c.awaitSteadyState(ctx)
}

func (c *Controller) killReplica(replica int) error { return c.replicas[replica].Kill() }

func (c *Controller) freezeReplica(replica int) error { return c.replicas[replica].Pause() }

// wakeReplica first waits for a pass, so that the replica's own clock can tell it that its locks have expired.
func (c *Controller) wakeReplica(ctx context.Context, replica int) error {
	return errors.Join(c.awaitPass(ctx), c.replicas[replica].Resume())
}

// killMachine kills the replica last, so that nothing on its machine can report its end.
func (c *Controller) killMachine(replica int) error {
	return errors.Join(c.system.KillMachine(replica), c.killReplica(replica))
}

// stopReplica fails unless SIGTERM ends the replica cleanly.
func (c *Controller) stopReplica(replica int) error {
	p := c.replicas[replica]
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := p.Terminate(ctx); err != nil {
		return err
	}
	return p.Err()
}

package clienttest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/keeper"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// retryPause is the time between two attempts to reach the authority.
const retryPause = 100 * time.Millisecond

// link stands in for the uplink: it keeps one node registered with the replica.
type link struct {
	cluster *Cluster
	machine *machine

	// Under cluster.mu.
	conn        *nodetest.Conn // of the latest registration; may be nil
	joining     bool           // the keeper has not taken the session of conn over yet
	partitioned bool
	changed     sync.Cond
}

func newLink(c *Cluster, m *machine) *link {
	l := &link{cluster: c, machine: m}
	l.changed.L = &c.mu
	return l
}

// keepRegistered registers, and registers again, until ctx ends.
func (l *link) keepRegistered(ctx context.Context, k *keeper.Keeper, p nodetest.Peer) error {
	nudged, woken := p.Nudged, p.Woken
	p.Nudged = func(v lease.SetVersion) { l.deliverHint(func() { nudged(v) }) }
	p.Woken = func() { l.deliverHint(woken) }
	p.Dropped = l.changed.Broadcast
	for l.waitUntil(ctx, func() bool { return !l.partitioned }) == nil {
		if err := l.register(ctx, k, p); err != nil {
			reportConnectFailure(k, err)
			l.machine.sleep(ctx, retryPause)
		} else if l.waitUntil(ctx, func() bool { return !l.isConnected() }) == nil {
			k.Disconnected()
		}
	}
	return nil
}

func reportConnectFailure(k *keeper.Keeper, err error) {
	if refused, ok := errors.AsType[*nodetest.RefusedError](err); ok {
		k.Waiting(refused.Answer)
	} else {
		k.ConnectFailed(err.Error())
	}
}

// deliverHint passes a hint of the replica to the node, and does not block.
func (l *link) deliverHint(hint func()) {
	go func() {
		l.machine.awaitThaw()
		hint()
	}()
}

func (l *link) register(ctx context.Context, k *keeper.Keeper, p nodetest.Peer) error {
	r, err := k.Registration()
	if err != nil {
		return err
	}
	var answer node.Registered
	l.updateAndBroadcast(func() {
		l.conn, answer, err = nodetest.Connect(ctx, l.cluster.replica, p, r)
		l.joining, answer.SentAt = true, l.machine.Boot()
	})
	defer l.updateAndBroadcast(func() { l.joining = false })
	if err != nil {
		return err
	}
	if err = k.Registered(ctx, answer); err != nil {
		l.Reregister()
	}
	return err
}

func (l *link) isConnected() bool { return l.conn != nil && !l.conn.Closed() && !l.joining }

// Reregister implements keeper.Link.
func (l *link) Reregister() {
	l.updateAndBroadcast(func() {
		if l.conn != nil {
			l.conn.Close()
		}
	})
}

func (l *link) setPartitioned(cut bool) {
	if l.updateAndBroadcast(func() { l.partitioned = cut }); cut {
		l.Reregister()
	}
}

// updateAndBroadcast runs f under the lock, and wakes every await.
func (l *link) updateAndBroadcast(f func()) {
	l.cluster.mu.Lock()
	defer l.cluster.mu.Unlock()
	f()
	l.changed.Broadcast()
}

// waitUntil blocks until ready is true under the lock, or ctx ends. It also waits for a frozen machine.
func (l *link) waitUntil(ctx context.Context, ready func() bool) error {
	defer l.machine.awaitThaw()
	defer context.AfterFunc(ctx, func() { l.updateAndBroadcast(func() {}) })()
	l.cluster.mu.Lock()
	defer l.cluster.mu.Unlock()
	for ctx.Err() == nil && !ready() {
		l.changed.Wait()
	}
	return ctx.Err()
}

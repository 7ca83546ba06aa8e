package sidecartest

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/shared/clock"
	"github.com/forgeyard/concurrency/shared/idempotency"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// retryDelay is the time between two attempts to reach the authority.
const retryDelay = 100 * time.Millisecond

// Replica is a replica with its lock. Hold the lock for every call: it allows only one at a time.
type Replica struct {
	sync.Mutex
	*inmemory.Replica
}

// Registrar is the part of the keeper that a Link calls.
type Registrar interface {
	Registration() (node.Registration, error)
	Registered(context.Context, node.Registered) error
	Waiting(lease.Answer)
	ConnectFailed(why string)
	Disconnected()
}

// Link replaces the uplink: it keeps one node registered with a replica, and sends its requests.
type Link struct {
	replica   *Replica
	clock     clock.Clock
	awaitThaw func()

	// Guarded by the lock of replica.
	conn    *nodetest.Conn // of the latest registration; may be nil
	session lease.Beat     // the same
	joining bool           // the keeper has not stored that session yet
	silent  bool
	changed sync.Cond
}

// NewLink returns a link for Run. awaitThaw blocks while the machine of the node is paused.
func NewLink(r *Replica, c clock.Clock, awaitThaw func()) *Link {
	return &Link{replica: r, clock: c, awaitThaw: awaitThaw, changed: sync.Cond{L: r}}
}

// Run registers the node, and again after each lost connection, until ctx ends.
func (l *Link) Run(ctx context.Context, k Registrar, p nodetest.Peer) {
	defer l.Reregister()
	nudged, woken := p.Nudged, p.Woken
	p.Nudged = func(v lease.SetVersion) { l.deliverHint(func() { nudged(v) }) }
	p.Woken = func() { l.deliverHint(woken) }
	if keyEnded := p.KeyEnded; keyEnded != nil {
		p.KeyEnded = func(id idempotency.ID) { l.deliverHint(func() { keyEnded(id) }) }
	}
	p.Dropped = l.changed.Broadcast
	for l.await(ctx, func() bool { return !l.silent }) == nil {
		if err := l.register(ctx, k, p); err != nil {
			reportFailure(k, err)
			l.waitBeforeRetry(ctx)
		} else if l.await(ctx, func() bool { return !l.isConnected() }) == nil {
			k.Disconnected()
		}
	}
}

func reportFailure(k Registrar, err error) {
	if refused, ok := errors.AsType[*nodetest.RefusedError](err); ok {
		k.Waiting(refused.Answer)
	} else {
		k.ConnectFailed(err.Error())
	}
}

// deliverHint does not block, because the replica calls it with its lock held.
func (l *Link) deliverHint(hint func()) {
	go func() {
		l.awaitThaw()
		hint()
	}()
}

func (l *Link) register(ctx context.Context, k Registrar, p nodetest.Peer) error {
	r, err := k.Registration()
	if err != nil {
		return err
	}
	var response node.Registered
	l.update(func() {
		if l.silent { // it was set while the keeper prepared the registration
			return
		}
		l.conn, response, err = nodetest.Connect(ctx, l.replica.Replica, p, r)
		l.session = lease.Beat{Session: response.Session, Nonce: r.Nonce}
		l.joining, response.SentAt = true, l.clock.Boot()
	})
	defer l.update(func() { l.joining = false })
	if err != nil || response.Session == "" {
		return err
	}
	if err = k.Registered(ctx, response); err != nil {
		l.Reregister()
	}
	return err
}

func (l *Link) isConnected() bool { return l.conn != nil && !l.conn.Closed() && !l.joining }

// Reregister implements keeper.Link.
func (l *Link) Reregister() { l.update(l.closeConn) }

func (l *Link) closeConn() {
	if l.conn != nil {
		l.conn.Close()
	}
}

// SetSilent closes the connection and prevents a new one, or allows one again.
func (l *Link) SetSilent(silent bool) {
	l.update(func() {
		l.silent = silent
		if silent {
			l.closeConn()
		}
	})
}

// update runs f under the lock, and wakes every await.
func (l *Link) update(f func()) {
	l.replica.Lock()
	defer l.replica.Unlock()
	f()
	l.changed.Broadcast()
}

// await blocks until ready is true under the lock, or ctx ends. It also waits for a paused machine.
func (l *Link) await(ctx context.Context, ready func() bool) error {
	defer l.awaitThaw()
	defer context.AfterFunc(ctx, func() { l.update(func() {}) })()
	l.replica.Lock()
	defer l.replica.Unlock()
	for ctx.Err() == nil && !ready() {
		l.changed.Wait()
	}
	return ctx.Err()
}

func (l *Link) waitBeforeRetry(ctx context.Context) {
	t := l.clock.NewTimer(retryDelay)
	defer t.Stop()
	select {
	case <-t.C():
	case <-ctx.Done():
	}
}

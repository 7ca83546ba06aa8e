package machine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

const (
	firstPause   = 50 * time.Millisecond
	longestPause = 3 * time.Second
	maxStretch   = 8
)

// uplink connects a process to one replica after another, and registers there.
type uplink struct {
	*process
	started       bool
	current       *connection
	turn          int               // of the replicas
	pause         time.Duration     // before the next attempt
	timeoutFactor time.Duration     // of the timeout, after replicas that were too slow
	pending       []*pendingMessage // without an answer
}

func (u *uplink) start() {
	u.started = true
	u.turn = u.dice.IntN(6)
	u.timeoutFactor = 1
	u.dial()
}

func (u *uplink) isInPhase(p phase) bool { return u.current != nil && u.current.phase == p }

func (u *uplink) isUsable() bool { return u.isInPhase(joined) }

func (u *uplink) responseTimeout() time.Duration { return u.budget.UncertainAfter / 3 }

// disconnectUnless gives a connection up if something has not happened in time.
func (u *uplink) disconnectUnless(c *connection, happened func() bool) {
	u.After(u.responseTimeout()*u.timeoutFactor, func() {
		if !happened() && c.phase != ended {
			u.timeoutFactor = min(2*u.timeoutFactor, maxStretch)
			c.end()
		}
	})
}

func (u *uplink) dial() {
	r, ok := u.node.Registration()
	if !ok {
		return
	}
	u.turn++
	c, sentAt := &connection{uplink: u, replica: u.Site.Replica(u.turn)}, u.clocks.Boot()
	u.current, r.Receipts = c, slices.Clone(u.disk.cache.Receipts)
	u.disconnectUnless(c, func() bool { return c.phase == joined })
	c.toReplica(func(ctx context.Context) func() {
		conn, answer, err := nodetest.Connect(ctx, c.replica.Replica, c.peer(), r)
		c.conn = conn
		answer.SentAt = sentAt
		if c.phase == ended {
			c.close()
		}
		return func() { u.onRegistered(answer, err) }
	})
}

func (u *uplink) onRegistered(answer node.Registered, err error) {
	if err == nil {
		u.notes.Say("%s is registered (resumed: %t)", u.name, answer.Resumed)
		u.current.phase = joining
		u.judge.NoteHooks(u.settings.Name, !u.settings.NoHook, len(u.listDeclaredHooks()) > 0)
		if !answer.Resumed {
			u.watch.extendAllowedDeadline(answer.SentAt, u.budget.TTL)
		}
		u.handleEvent(answer)
		return
	}
	if refused, ok := errors.AsType[*nodetest.RefusedError](err); ok {
		u.onRejected(refused.Answer)
	} else {
		u.handleEvent(node.ConnectFailed{Why: err.Error()})
	}
	u.current.end()
}

// onRejected tells the core. An operator corrects a ttl that the authority does not allow any more.
func (u *uplink) onRejected(a lease.Answer) {
	u.handleEvent(node.NotRegistered{Answer: a})
	if a.Reason == lease.TTLOutOfBounds {
		u.settings.TTL = u.Site.MaxTTL()
		u.After(u.budget.TTL, func() { u.stop(0) })
	}
}

// onDisconnected goes on after the end of a connection.
func (u *uplink) onDisconnected(was phase) {
	u.pause = min(max(4*u.pause, firstPause), longestPause)
	if was == joined {
		u.pause = firstPause
		u.postEvent(node.Disconnected{})
	}
	u.failPendingMessages()
	u.After(u.pause+u.dice.UpTo(longestPause/4), u.dial)
}

func (u *uplink) disconnect() {
	if u.current != nil {
		u.current.close()
	}
}

// applyWork does the part of a step that concerns the connection.
func (u *uplink) applyWork(w *node.Work) {
	if w.SessionEnded {
		u.pending = nil
	}
	switch {
	case w.Reregister && u.isUsable(), w.Joined != nil && w.Joined.Err != nil && u.isInPhase(joining):
		u.current.end()
	case w.Joined != nil && u.isInPhase(joining):
		u.current.phase = joined
		for _, q := range u.pending {
			u.send(q)
		}
	}
	for _, m := range w.Send {
		if c := m.Command; c != nil && c.Acquire != nil && u.settings.Claims {
			c.Acquire.Live = false
		}
		u.sendMessage(m)
	}
}

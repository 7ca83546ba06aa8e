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
	started   bool
	current   *connection
	turn      int           // of the replicas
	pause     time.Duration // before the next attempt
	stretch   time.Duration // of the timeout, after replicas that were too slow
	questions []*question   // without an answer
}

func (u *uplink) start() {
	u.started, u.turn, u.stretch = true, u.dice.IntN(6), 1
	u.dial()
}

func (u *uplink) in(p phase) bool { return u.current != nil && u.current.phase == p }

func (u *uplink) usable() bool { return u.in(joined) }

func (u *uplink) patience() time.Duration { return u.budget.UncertainAfter / 3 }

// leaveUnless gives a connection up if something has not happened in time.
func (u *uplink) leaveUnless(c *connection, happened func() bool) {
	u.After(u.patience()*u.stretch, func() {
		if !happened() && c.phase != ended {
			u.stretch = min(2*u.stretch, maxStretch)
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
	u.leaveUnless(c, func() bool { return c.phase == joined })
	c.toReplica(func(ctx context.Context) func() {
		conn, answer, err := nodetest.Connect(ctx, c.replica.Replica, c.peer(), r)
		if c.conn, answer.SentAt = conn, sentAt; c.phase == ended {
			c.close()
		}
		return func() { u.registered(answer, err) }
	})
}

func (u *uplink) registered(answer node.Registered, err error) {
	if err == nil {
		u.notes.Say("%s is registered (resumed: %t)", u.name, answer.Resumed)
		u.current.phase = joining
		u.judge.NoteHooks(u.settings.Name, !u.settings.NoHook, len(u.listDeclaredHooks()) > 0)
		if !answer.Resumed {
			u.watch.allow(answer.SentAt, u.budget.TTL)
		}
		u.step(answer)
		return
	}
	if refused, ok := errors.AsType[*nodetest.RefusedError](err); ok {
		u.refused(refused.Answer)
	} else {
		u.step(node.ConnectFailed{Why: err.Error()})
	}
	u.current.end()
}

// refused tells the core. An operator corrects a ttl that the authority does not allow any more.
func (u *uplink) refused(a lease.Answer) {
	if u.step(node.NotRegistered{Answer: a}); a.Reason == lease.TTLOutOfBounds {
		u.settings.TTL = u.Site.MaxTTL()
		u.After(u.budget.TTL, func() { u.stop(0) })
	}
}

// lost goes on after the end of a connection.
func (u *uplink) lost(was phase) {
	if u.pause = min(max(4*u.pause, firstPause), longestPause); was == joined {
		u.pause = firstPause
		u.post(node.Disconnected{})
	}
	u.failQuestions()
	u.After(u.pause+u.dice.UpTo(longestPause/4), u.dial)
}

func (u *uplink) hangUp() {
	if u.current != nil {
		u.current.close()
	}
}

// do does the part of a step that concerns the connection.
func (u *uplink) do(w *node.Work) {
	if w.SessionEnded {
		u.questions = nil
	}
	switch {
	case w.Reregister && u.usable(), w.Joined != nil && w.Joined.Err != nil && u.in(joining):
		u.current.end()
	case w.Joined != nil && u.in(joining):
		u.current.phase = joined
		for _, q := range u.questions {
			u.send(q)
		}
	}
	for _, m := range w.Send {
		if c := m.Command; c != nil && c.Acquire != nil && u.settings.Claims {
			c.Acquire.Live = false
		}
		u.sendQuestion(m)
	}
}

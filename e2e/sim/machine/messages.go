package machine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/node"
	"github.com/forgeyard/concurrency/sidecar/node/nodetest"
)

// pendingMessage is a message of the core that has no answer yet. A command is sent again until it has one.
type pendingMessage struct {
	node.Message
	firstSentAt time.Duration
	effects     []effect.Effect // of a heartbeat
	on          *connection     // that carries the present attempt
}

func (u *uplink) sendMessage(m node.Message) {
	q := &pendingMessage{Message: m, firstSentAt: u.agenda.Now()}
	u.pending = append(u.pending, q)
	u.watch.onMessage(m)
	if m.Command == nil && !u.isUsable() && !u.isInPhase(joining) {
		u.After(0, func() { u.failMessage(q) })
		return
	}
	if m.Look != "" || m.Learn != nil { // the core gives the others up by itself
		u.After(u.clocks.until(m.Until), func() { u.failMessage(q) })
	}
	u.send(q)
}

func (u *uplink) isAwaiting(q *pendingMessage) bool { return slices.Contains(u.pending, q) }

func (u *uplink) send(q *pendingMessage) {
	c := u.current
	if !u.isUsable() || q.on == c || !u.isAwaiting(q) {
		return
	}
	q.on = c
	if q.Beat != nil {
		q.effects = u.journal.collectUnreported()
		u.disconnectUnless(c, func() bool { return !u.isAwaiting(q) })
	}
	c.toReplica(func(ctx context.Context) func() {
		if q.Command != nil && q.Command.Result != nil {
			return u.serveResult(ctx, q, c.conn)
		}
		reply, taken := q.callReplica(ctx, c.conn)
		u.logReply("is served", reply)
		if u.network.shouldDelayResponse(q.Message) {
			u.agenda.Sleep(u.network.delayBy)
		}
		return func() { u.onResponse(q, reply, taken) }
	})
}

// serveResult puts the result of a lease to the replica, late if the network holds it back.
func (u *uplink) serveResult(ctx context.Context, q *pendingMessage, conn *nodetest.Conn) func() {
	if u.network.shouldDelayResponse(q.Message) {
		u.agenda.Sleep(u.network.delayBy)
	}
	reply := &node.Reply{To: q.Message, Err: &node.MalformedError{Detail: "this authority is too old"}}
	if !u.settings.NoResults {
		reply, _ = q.callReplica(ctx, conn)
	}
	u.logReply("is served", reply)
	return func() { u.onResponse(q, reply, false) }
}

// callReplica asks the replica. taken says that it has stored the effects.
func (q *pendingMessage) callReplica(ctx context.Context, conn *nodetest.Conn) (r *node.Reply, taken bool) {
	r = &node.Reply{To: q.Message}
	switch {
	case q.Beat != nil:
		a, err := conn.Heartbeat(ctx, node.Beat{Beat: *q.Beat, Effects: q.effects})
		r.Answer = a.Answer
		taken = a.Taken
		r.Err = err
	case q.Fetch != nil:
		r.Set, r.Err = conn.FetchSet(ctx, q.Session, q.Nonce, q.Fetch.Leases, q.Fetch.Requests)
	case q.Command != nil:
		r.Answer, r.Err = conn.Do(ctx, *q.Command)
	case q.Learn != nil:
		found, err := conn.Evidence(ctx, q.Learn.Scope.String())
		r.Evidence, r.Err = found.Effects, err
	default:
		r.Standing, r.Err = conn.Waiting(ctx, q.Look)
	}
	return r, taken
}

func (u *uplink) onResponse(q *pendingMessage, r *node.Reply, taken bool) {
	if !u.isAwaiting(q) {
		return
	}
	if _, final := errors.AsType[*node.MalformedError](r.Err); r.Err != nil && q.Command != nil && !final {
		q.on = nil
		u.After(firstPause+u.dice.UpTo(time.Second), func() { u.send(q) })
		return
	}
	if taken {
		u.journal.acknowledge(q.effects)
	}
	if r.Answer.Code == lease.Renewed && u.clocks.Boot().Sub(q.SentAt) < u.responseTimeout() {
		u.timeoutFactor = 1
	}
	u.pending = without(u.pending, q)
	u.logReply("hears", r)
	u.watch.onResponse(r)
	u.watch.trackContact(q, r)
	if q.Command != nil && q.Command.Reclaim != nil && r.Answer.Code == lease.Claimed {
		u.notes.Count(story.LeaseReclaimed)
		if q.Command.Reclaim.Lost != nil {
			u.notes.Count(story.LostGrantReclaimed)
		}
	}
	if q.Command != nil && q.Command.Acquire != nil {
		u.watch.noteRefusal(q.Command.Acquire, &r.Answer, q.firstSentAt)
	}
	u.handleEvent(r)
}

func (u *uplink) failMessage(q *pendingMessage) {
	if u.isAwaiting(q) {
		u.onResponse(q, &node.Reply{To: q.Message, Err: errUnreachable}, false)
	}
}

// failPendingMessages fails what is not sent again on the next connection.
func (u *uplink) failPendingMessages() {
	for _, q := range u.pending {
		if q.Command == nil {
			u.After(0, func() { u.failMessage(q) })
		}
	}
}

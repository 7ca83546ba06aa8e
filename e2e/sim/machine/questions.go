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

// question is a message of the core that has no answer yet. A command is sent again until it has one.
type question struct {
	node.Message
	firstSentAt time.Duration
	effects     []effect.Effect // of a heartbeat
	on          *connection     // that carries the present attempt
}

func (u *uplink) sendQuestion(m node.Message) {
	q := &question{Message: m, firstSentAt: u.agenda.Now()}
	u.questions = append(u.questions, q)
	u.watch.onQuestion(m)
	if m.Command == nil && !u.usable() && !u.in(joining) {
		u.After(0, func() { u.fail(q) })
		return
	}
	if m.Look != "" || m.Learn != nil { // the core gives the others up by itself
		u.After(u.clocks.until(m.Until), func() { u.fail(q) })
	}
	u.send(q)
}

func (u *uplink) awaits(q *question) bool { return slices.Contains(u.questions, q) }

func (u *uplink) send(q *question) {
	c := u.current
	if !u.usable() || q.on == c || !u.awaits(q) {
		return
	}
	if q.on = c; q.Beat != nil {
		q.effects = u.journal.changes()
		u.leaveUnless(c, func() bool { return !u.awaits(q) })
	}
	c.toReplica(func(ctx context.Context) func() {
		if q.Command != nil && q.Command.Result != nil {
			return u.serveResult(ctx, q, c.conn)
		}
		reply, taken := q.put(ctx, c.conn)
		u.narrateReply("is served", reply)
		if u.network.holdsBack(q.Message) {
			u.agenda.Sleep(u.network.delayBy)
		}
		return func() { u.answered(q, reply, taken) }
	})
}

// serveResult puts the result of a lease to the replica, late if the network holds it back.
func (u *uplink) serveResult(ctx context.Context, q *question, conn *nodetest.Conn) func() {
	if u.network.holdsBack(q.Message) {
		u.agenda.Sleep(u.network.delayBy)
	}
	reply := &node.Reply{To: q.Message, Err: &node.MalformedError{Detail: "this authority is too old"}}
	if !u.settings.NoResults {
		reply, _ = q.put(ctx, conn)
	}
	u.narrateReply("is served", reply)
	return func() { u.answered(q, reply, false) }
}

// put asks the replica. taken says that it has stored the effects.
func (q *question) put(ctx context.Context, conn *nodetest.Conn) (r *node.Reply, taken bool) {
	r = &node.Reply{To: q.Message}
	switch {
	case q.Beat != nil:
		a, err := conn.Heartbeat(ctx, node.Beat{Beat: *q.Beat, Effects: q.effects})
		r.Answer, taken, r.Err = a.Answer, a.Taken, err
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

func (u *uplink) answered(q *question, r *node.Reply, taken bool) {
	if !u.awaits(q) {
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
	if r.Answer.Code == lease.Renewed && u.clocks.Boot().Sub(q.SentAt) < u.patience() {
		u.stretch = 1
	}
	u.questions = without(u.questions, q)
	u.narrateReply("hears", r)
	u.watch.answered(r)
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
	u.step(r)
}

func (u *uplink) fail(q *question) {
	if u.awaits(q) {
		u.answered(q, &node.Reply{To: q.Message, Err: errUnreachable}, false)
	}
}

// failQuestions fails what is not sent again on the next connection.
func (u *uplink) failQuestions() {
	for _, q := range u.questions {
		if q.Command == nil {
			u.After(0, func() { u.fail(q) })
		}
	}
}

package machine

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/authority/inmemory"
	"github.com/forgeyard/concurrency/e2e/sim/judge"
	"github.com/forgeyard/concurrency/e2e/sim/site"
	"github.com/forgeyard/concurrency/e2e/sim/story"
	"github.com/forgeyard/concurrency/shared/effect"
	"github.com/forgeyard/concurrency/shared/epoch"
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
	former        *connection       // was too slow, and stays open until the current one has renewed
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

// sendingConnection returns the connection on which messages leave, or nil.
func (u *uplink) sendingConnection() *connection {
	switch {
	case u.isUsable():
		return u.current
	case u.former != nil && u.former.phase == joined && u.former.isCarrier:
		return u.former
	}
	return nil
}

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

// replaceUnless opens another connection if a heartbeat has no response in time.
func (u *uplink) replaceUnless(c *connection, responded func() bool) {
	u.After(u.responseTimeout()*u.timeoutFactor, func() {
		if responded() || c != u.current || c.phase == ended {
			return
		}
		u.timeoutFactor = min(2*u.timeoutFactor, maxStretch)
		u.endFormer()
		u.former = c
		c.isCarrier = true
		u.dial()
	})
}

func (u *uplink) endFormer() {
	if u.former != nil {
		u.former.end()
	}
}

// onFormerEnded moves the commands of a connection that was replaced to the current one.
func (u *uplink) onFormerEnded(c *connection) {
	for _, q := range u.pending {
		switch {
		case q.on != c:
		case q.Command == nil:
			u.After(0, func() { u.failMessage(q) })
		default:
			u.send(q)
		}
	}
	if !u.isUsable() {
		u.postEvent(node.Disconnected{})
	}
}

func (u *uplink) dial() {
	r, ok := u.node.Registration()
	if !ok {
		return
	}
	u.turn++
	c, sentAt := &connection{uplink: u, replica: u.Site.Replica(u.turn)}, u.clocks.Boot()
	u.current, r.Receipts = c, slices.Clone(u.disk.cache.Receipts)
	u.disconnectUnless(c, func() bool { return c.phase != registering })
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
		if u.former != nil {
			u.former.isCarrier = false
		}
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
	if a.Reason == lease.NodeRevoked && !u.Dead() {
		u.watch.checkNoJobWaits()
	}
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
	for _, c := range []*connection{u.former, u.current} {
		if c != nil {
			c.close()
		}
	}
}

// applyWork does the part of a step that concerns the connection.
func (u *uplink) applyWork(w *node.Work) {
	if w.SessionEnded {
		u.pending = nil
	}
	if w.Reregister {
		u.endFormer()
	}
	switch {
	case w.Reregister && u.isUsable(), w.Joined != nil && w.Joined.Err != nil && u.isInPhase(joining):
		u.current.end()
	case w.Joined != nil && u.isInPhase(joining):
		u.current.phase = joined
		for _, q := range u.pending {
			if !q.isOnOpenConnection() {
				u.send(q)
			}
		}
	}
	for _, m := range w.Send {
		if c := m.Command; c != nil && c.Acquire != nil && u.settings.Claims {
			c.Acquire.Live = false
		}
		u.sendMessage(m)
	}
}

var errUnreachable = errors.New("the authority is unreachable")

// connection carries messages between a process and a replica. What is on its way to the replica still
// arrives after the process has given the connection up.
type connection struct {
	*uplink
	replica     *site.Replica
	conn        *nodetest.Conn // the end at the replica, once it has accepted the registration
	phase       phase
	lastArrival time.Duration
	isCarrier   bool // it is the former one, and no later one has registered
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
	was := c.phase
	if was == ended {
		return
	}
	c.close()
	if c == c.current {
		c.onDisconnected(was)
	} else {
		c.onFormerEnded(c)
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
		Node:       c.settings.Name,
		Tenants:    []string{site.Tenant},
		Inspect:    c.inspect,
		ResetHooks: c.listDeclaredHooks(),
		Nudged:     func(v lease.SetVersion) { c.toProcess(func() { c.handleEvent(node.Nudged{Version: v}) }) },
		Dropped:    func() { c.toProcess(c.end) },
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
		Node:     c.settings.Name,
		Effects:  c.journal.listEffects(func(e *entry) bool { return !e.isSettled() }),
		Complete: c.node.Status().KnowsWhatIsLeft(c.clocks.Boot(), c.process.budget) && !slices.ContainsFunc(c.disk.cache.Covers, uncovered),
	}, nil
}

// pendingMessage is a message of the core that has no answer yet. A command is sent again until it has one.
type pendingMessage struct {
	node.Message
	firstSentAt time.Duration
	effects     []effect.Effect // of a heartbeat
	on          *connection     // that carries the present attempt
}

func (q *pendingMessage) isOnOpenConnection() bool { return q.on != nil && q.on.phase != ended }

func (u *uplink) sendMessage(m node.Message) {
	q := &pendingMessage{Message: m, firstSentAt: u.agenda.Now()}
	u.pending = append(u.pending, q)
	u.watch.onMessage(m)
	if m.Command == nil && u.sendingConnection() == nil && !u.isInPhase(joining) {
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
	c := u.sendingConnection()
	if c == nil || q.on == c || !u.isAwaiting(q) {
		return
	}
	q.on = c
	if q.Beat != nil {
		q.effects = u.journal.collectUnreported()
		u.replaceUnless(c, func() bool { return !u.isAwaiting(q) })
	}
	c.toReplica(func(ctx context.Context) func() {
		if q.Command != nil && q.Command.Result != nil {
			return u.serveResult(ctx, q, c.conn)
		}
		reply, taken := q.callReplica(ctx, c.conn)
		if taken {
			u.judge.NoteStored(q.effects)
		}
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
	result := q.Command.Result
	isTaken := reply.Answer.Code == lease.Done || reply.Answer.Code == lease.AlreadyEnded
	if isTaken && result.Ordinal != 0 {
		u.judge.Grant(result.Lease, epoch.Epoch(result.Epoch)).NoteLateOrdinal()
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
		r.QueueStatus, r.Err = conn.Waiting(ctx, q.Look)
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
	if r.Answer.Code == lease.Renewed && q.on == u.current {
		u.endFormer()
	}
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
		if q.Command == nil && !q.isOnOpenConnection() {
			u.After(0, func() { u.failMessage(q) })
		}
	}
}

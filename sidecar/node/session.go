package node

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/forgeyard/concurrency/shared/lease"
	"github.com/forgeyard/concurrency/sidecar/ownership"
)

// session begins and ends the session with the authority, and sends under it.
type session struct {
	*Node
	phase     phase
	nonce     string
	id        string        // empty: none
	record    SessionRecord // of this session, or of the one to resume
	lockDelay time.Duration // of the authority
	connected bool
	detail    string // what is wrong with it
	waits     string // why its site serves no node, as the authority said last

	joining  *SessionRecord // is being stored
	attempts uint64         // to join
	sent     uint64         // the number of the last message
	endedAt  uint64         // the same, when the last session ended
	deferred []Command      // go before the next message
}

// phase says whether a process may register.
type phase uint8

const (
	starting phase = iota // its nonce is not stored yet
	running
	closing // the close may still be on its way, and ends whatever has this nonce
)

// noConnection begins what callers are told.
const noConnection = "this node has no connection to the authority: "

// remedies says what to change when the authority refuses a node.
var remedies = map[lease.Reason]string{
	lease.NodeConflict:   "If both are to run, give each sidecar a node name and a data_dir of its own. After a restore of the authority, this passes within its max_ttl",
	lease.TTLOutOfBounds: "Change session.ttl in the sidecar's configuration",
	lease.WrongSite:      "Correct authority.addresses in the sidecar's configuration, or the name in DNS. Its data_dir belongs to one site",
	lease.NodeRevoked:    "An administrator can allow it again with `forgeyard concurrency nodes restore`",
}

// active reports whether there is a session to keep alive.
func (n *session) active() bool { return n.id != "" && n.phase != closing }

// ask sends a message, and returns its number.
func (n *session) ask(m Message) uint64 {
	n.flush()
	n.sent++
	m.Number, m.Session, m.Nonce, m.SentAt = n.sent, n.id, n.nonce, n.now.Boot
	n.work.Send = append(n.work.Send, m)
	return n.sent
}

func (n *session) command(c Command) {
	c.ID, c.Session, c.Nonce = n.newID(), n.id, n.nonce
	n.ask(Message{Command: &c})
}

// company is how long a command that nobody waits for waits for another message.
const company = time.Millisecond

// later sends a command with the next message, or after a moment.
func (n *session) later(c Command) {
	if n.deferred = append(n.deferred, c); len(n.deferred) == 1 {
		n.timers.set(nil, sendDeferred, n.after(company))
	}
}

func (n *session) flush() {
	deferred := n.deferred
	if len(deferred) > 0 {
		n.deferred = nil
		n.timers.cancel(nil, sendDeferred)
	}
	for _, c := range deferred {
		n.command(c)
	}
}

func (n *session) nonceStored(err error) {
	if err == nil {
		n.phase = running
	}
}

// registered stores the session that the authority has given. Holds of another one are lost.
func (n *session) registered(r Registered) {
	budget := n.cfg.Budget
	budget.LockDelay = r.LockDelay
	if err := budget.Validate(); err != nil {
		n.work.Joined = &Result{fmt.Errorf("the session budget of this sidecar does not fit the authority's lock_delay of %s: %w. "+
			"Raise session.margin or lower session.ttl in the sidecar's configuration, or raise timing.lock_delay in the authority's", r.LockDelay, err)}
		return
	}
	n.joining = nil
	if same := n.record.ID == r.Session && (n.id != "" || r.Resumed); !same {
		n.end(ownership.Revoked, "the authority gave this node a new session"+because(forgotten)) // what had expired is lost already
	}
	record := SessionRecord{ID: r.Session, Nonce: n.nonce, BootID: n.cfg.BootID, TTL: budget.TTL, Margin: budget.Margin, AuthorityID: r.AuthorityID}
	record.ConfirmedAt = r.SentAt
	if r.Resumed { // that does not extend it
		record.ConfirmedAt = n.latest().ConfirmedAt
	}
	n.attempts++
	n.joining, n.lockDelay = &record, max(n.lockDelay, r.LockDelay)
	n.records.writeBefore(awaited{then: thenJoin, attempt: n.attempts}, record)
}

// stored begins to use the session.
func (n *session) stored(attempt uint64, err error) {
	record := n.joining
	if record == nil || attempt != n.attempts {
		return
	}
	n.joining = nil
	if err != nil {
		n.work.Joined = &Result{fmt.Errorf("store session: %w", err)}
		return
	}
	first := n.id == ""
	n.id, n.record, n.connected, n.detail = record.ID, *record, true, ""
	n.work.Joined = &Result{}
	n.heardOfSite("")
	n.heartbeat.soon()
	n.patrol.soon()
	n.sets.need()
	if first {
		n.queue.cancelFormer()
		n.releases.resume()
		n.requests.resume()
	}
}

// latest returns the record with the last confirmation.
func (n *session) latest() SessionRecord {
	record := n.record
	record.ConfirmedAt = max(record.ConfirmedAt, n.trust.confirmed)
	return record
}

// notRegistered tells why. A node that was revoked stops at once.
func (n *session) notRegistered(a lease.Answer) {
	if a.Reason == lease.SiteWaits {
		n.detail = a.Detail
		n.heardOfSite(a.Detail)
		n.requests.explain(a.Detail)
		return
	}
	detail := fmt.Sprintf("%s: %s", a.Reason, a.Detail)
	if a.Reason == lease.NodeRevoked && n.record.ID != "" {
		n.end(ownership.Revoked, detail)
	}
	if remedy := remedies[a.Reason]; remedy != "" {
		detail += ". " + remedy
	}
	n.notConnected(detail)
}

func (n *session) notConnected(why string) {
	n.detail = why
	n.heardOfSite("")
	n.requests.explain(noConnection + why)
}

// refused ends a session that the authority does not count any more, and asks for a new one.
func (n *session) refused(reason lease.Reason, detail string) {
	n.report(Report{What: SessionRefused, Detail: string(reason)})
	why := ownership.Expired
	switch reason {
	case lease.NodeRevoked:
		why = ownership.Revoked
	case lease.SessionUnknown:
		why, detail = ownership.Revoked, detail+because(forgotten)
	}
	n.end(why, "the authority refused the session: "+string(reason)+" "+detail)
	n.work.Reregister = true
}

// end loses every lease of the session, and forgets what was asked under it.
func (n *session) end(why ownership.Reason, detail string) {
	if n.joining != nil {
		n.joining, n.work.Joined = nil, &Result{errors.New(detail)}
	}
	if n.phase == closing { // its answer would be ignored
		n.work.Closed = &Result{}
	}
	n.id, n.record, n.connected, n.detail, n.endedAt = "", SessionRecord{}, false, detail, n.sent
	n.work.SessionEnded, n.work.Send, n.deferred = true, nil, nil
	n.records.write(DeleteSession{})
	n.losses.orphanAll(why, detail)
	for _, part := range []interface{ sessionEnded() }{
		&n.heartbeat, &n.trust, &n.versions, &n.sets, &n.requests, &n.queue, &n.silence, &n.strays, &n.accounts,
	} {
		part.sessionEnded()
	}
}

// close ends a session under which nothing is held. Requests that wait end with it.
func (n *session) close() {
	counts := func(h *hold) bool { return h.stage != remembered && (h.of.place == unqueued || h.granted()) }
	if !n.active() || !n.connected || len(n.strays.leases) > 0 || slices.ContainsFunc(n.holds.all(), counts) {
		n.work.Closed = &Result{}
		return
	}
	n.phase = closing
	n.heartbeat.sessionEnded() // their answers would find the session ended
	n.sets.sessionEnded()
	n.command(Command{Close: true})
}

func (n *session) closed(r *Reply) {
	switch a := r.Answer; {
	case r.Err != nil:
		n.work.Closed = &Result{fmt.Errorf("close session: %w", r.Err)}
	case !done(a):
		n.work.Closed = &Result{fmt.Errorf("close session: %s (%s): %s", a.Code, a.Reason, a.Detail)}
	default:
		n.report(Report{What: SessionClosed})
		n.records.write(DeleteSession{})
		n.work.Closed = &Result{}
	}
}

// stop stores the last confirmation. Each heartbeat stores only the one before it, so the next
// process would count leases as expired that are still valid.
func (n *session) stop() {
	if n.active() {
		n.records.write(n.latest())
	}
}

// done reports whether a command has ended something, or found it ended.
func done(a lease.Answer) bool { return a.Code == lease.Done || a.Code == lease.AlreadyEnded }

package model

import (
	"slices"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// uplink registers a process, and carries its messages.
type uplink struct {
	machine    *machine
	post       func(node.Event)
	phase      phase
	unanswered []node.Message // commands, which the next connection sends again
}

type phase uint8

const (
	offline phase = iota
	pausing       // after a refusal, until time passes
	registering
	joining // the session is being stored
	joined
)

func (u *uplink) dial(r node.Registration) {
	m := u.machine
	if u.phase == offline {
		u.phase, r.Receipts = registering, slices.Clone(m.cache.Receipts)
		u.sendRequest(request{kind: Register, registration: r, message: node.Message{SentAt: m.clocks.Boot()}})
	}
}

func (u *uplink) hangUp(next phase) {
	if u.phase == joined {
		u.post(node.Disconnected{})
	}
	u.phase = next
	u.machine.connections++
}

func (u *uplink) endPause() {
	if u.phase == pausing {
		u.phase = offline
	}
}

func (u *uplink) applyWork(w *node.Work) {
	if w.SessionEnded {
		u.unanswered = nil
	}
	switch {
	case w.Reregister:
		u.hangUp(offline)
	case w.Joined != nil && w.Joined.Err != nil:
		u.hangUp(pausing)
	case w.Joined != nil:
		u.phase = joined
		u.sendMessages(u.unanswered)
	}
	u.sendMessages(w.Send)
	for _, m := range w.Send {
		if m.Command != nil {
			u.unanswered = append(u.unanswered, m)
		}
	}
}

func (u *uplink) sendMessages(messages []node.Message) {
	if u.phase != joined {
		return
	}
	for _, m := range messages {
		u.sendRequest(request{kind: kindOf(m), message: m})
	}
}

func (u *uplink) sendRequest(q request) {
	m := u.machine
	q.connection = connection{m.index, m.connections}
	wire := q
	wire.message.Number = 0
	wire.message.SentAt = 0
	wire.message.Until = 0
	q.wire = m.intern(wire)
	m.sent = append(m.sent, m.intern(q))
}

// receiveResponse passes late and repeated answers on too, which the real uplink would drop.
func (u *uplink) receiveResponse(p packet) {
	to := p.request.message
	if u.machine.off.SentAt {
		to.SentAt = u.machine.clocks.Boot()
	}
	a := p.response
	switch {
	case a.closed:
		u.hangUp(offline)
	case a.event == nil:
		r := a.reply
		r.To = to
		u.unanswered = slices.DeleteFunc(u.unanswered, func(m node.Message) bool { return m.Number == to.Number })
		u.post(r)
	case p.request.kind == Pushed:
		u.post(a.event)
	case u.phase == registering:
		u.onRegistered(a.event, to)
	}
}

func (u *uplink) onRegistered(e node.Event, to node.Message) {
	if r, ok := e.(node.Registered); ok {
		u.phase, r.SentAt = joining, to.SentAt
		u.post(r)
		return
	}
	u.hangUp(pausing)
	u.post(e)
}

package model

import (
	"fmt"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// Kind is a kind of question.
type Kind string

// The kinds.
const (
	Register Kind = "registration"
	Pushed   Kind = "waiting" // no question: the authority pushes its answer
	Beat     Kind = "heartbeat"
	Fetch    Kind = "fetch"
	Look     Kind = "look"
	Learn    Kind = "learn"
	Acquire  Kind = "acquire"
	Cancel   Kind = "cancel"
	Claim    Kind = "claim"
	Reclaim  Kind = "reclaim"
	Release  Kind = "release"
	Account  Kind = "account"
	Close    Kind = "close"
	Convert  Kind = "convert"
	Report   Kind = "report"
)

func kindOf(m node.Message) Kind {
	switch c := m.Command; {
	case m.Beat != nil:
		return Beat
	case m.Fetch != nil:
		return Fetch
	case m.Look != "":
		return Look
	case m.Learn != nil:
		return Learn
	case c.Acquire != nil:
		return Acquire
	case c.Cancel != nil:
		return Cancel
	case c.Claim != nil:
		return Claim
	case c.Reclaim != nil:
		return Reclaim
	case c.Account != nil:
		return Account
	case c.Convert != nil:
		return Convert
	case c.Report != nil:
		return Report
	case c.Close:
		return Close
	}
	return Release
}

// connection names one attempt of a machine to register, and what is sent after it.
type connection struct{ node, number int }

// question is what a node sends.
type question struct {
	connection
	kind         Kind
	message      node.Message
	registration node.Registration
	wire         *question // without the number and the instants, which the authority does not see
}

// answer is what the authority sends back.
type answer struct {
	reply  node.Reply // without To
	event  node.Event // answers a registration instead
	closed bool       // the connection has ended instead
}

// packet is a question on its way, or its answer. Equal contents have equal pointers.
type packet struct {
	question *question
	answer   *answer
}

// String names the packet in a trace.
func (p packet) String() string {
	q := p.question
	text := fmt.Sprintf("%s %d.%d of node %d", q.kind, q.number, q.message.Number, q.node)
	switch {
	case p.answer == nil:
		return text
	case p.answer.reply.Answer.Code != "":
		return fmt.Sprintf("the answer %q to %s", p.answer.reply.Answer.Code, text)
	}
	return "the answer to " + text
}

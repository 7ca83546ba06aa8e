package model

import (
	"fmt"

	"github.com/forgeyard/concurrency/sidecar/node"
)

// Kind is a kind of request.
type Kind string

// The kinds.
const (
	Register Kind = "registration"
	Pushed   Kind = "waiting" // no request: the authority pushes its response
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
	c := m.Command
	switch {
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

// request is what a node sends.
type request struct {
	connection
	kind         Kind
	message      node.Message
	registration node.Registration
	wire         *request // without the number and the instants, which the authority does not see
}

// response is what the authority sends back.
type response struct {
	reply  node.Reply // without To
	event  node.Event // answers a registration instead
	closed bool       // the connection has ended instead
}

// packet is a request on its way, or its response. Equal contents have equal pointers.
type packet struct {
	request  *request
	response *response
}

// String names the packet in a trace.
func (p packet) String() string {
	q := p.request
	text := fmt.Sprintf("%s %d.%d of node %d", q.kind, q.number, q.message.Number, q.node)
	switch {
	case p.response == nil:
		return text
	case p.response.reply.Answer.Code != "":
		return fmt.Sprintf("the answer %q to %s", p.response.reply.Answer.Code, text)
	}
	return "the answer to " + text
}
